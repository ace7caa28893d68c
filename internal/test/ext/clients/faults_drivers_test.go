package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// A driver does a call of the table with the client of one trial, and returns the result.
type driver func(call string) (string, error)

// startDriver returns a function that gives a trial its driver. For Python and TypeScript one
// process has the clients of all trials, and takes calls by HTTP.
func startDriver(t *testing.T, language string) func(*trial) driver {
	t.Helper()
	var cmd *exec.Cmd
	switch language {
	case "go":
		return newGoDriver
	case "typescript":
		cmd = exec.Command("node", webtest.BundleTypeScript(t, "tests/driver.mjs")+"/driver.mjs")
	case "uvloop", "gevent":
		usePythonModule(t, language)
		cmd = exec.Command(debianPython, pythonStacks()[language], pythonTests+"driver.py")
	default:
		usePython(t)
		cmd = exec.Command("python3", pythonTests+"driver.py")
		if language == "asyncio" {
			cmd = exec.Command("python3", onLoop, pythonTests+"driver.py")
		}
	}
	folder := t.TempDir()
	p, err := testcluster.Start("the driver", cmd)
	assert.Equal(t, nil, err)
	t.Cleanup(p.Kill)
	listens := func() bool { return strings.HasSuffix(p.Stdout.String(), "\n") }
	assert.Equal(t, nil, p.Await(t.Context(), "it listens", listens))

	return func(tr *trial) driver {
		tr.saveIn(folder)
		target := strings.TrimSpace(p.Stdout.String()) + "/?" + url.Values{
			"dir": {tr.dir}, "copy": {tr.copy}, "file": {tr.saveClientFile()},
			"timeout": {fmt.Sprint(cmp.Or(tr.timeout, time.Minute).Seconds())},
		}.Encode() + "&call="
		tr.t.Cleanup(func() { // otherwise the client would go on dialing ports that other tests get
			limit := 5 * time.Minute
			if !tr.passed { // its fault lasts, and a call that still waits can block the close
				limit = 10 * time.Second
			}
			ctx, cancel := context.WithTimeout(context.Background(), limit)
			defer cancel()
			_, err := askDriver(ctx, target+"close")
			assert.T(tr.t, err == nil || !tr.passed, err)
		})
		return func(call string) (string, error) { return askDriver(tr.ctx, target+call) }
	}
}

// saveClientFile writes the user's client file with the addresses of the relays, and returns its path.
func (tr *trial) saveClientFile() string {
	f, err := clientfile.Read(tr.user.File)
	assert.Equal(tr.t, nil, err)
	f.Nodes, f.URLs = tr.relays.addrs, nil
	for _, addr := range tr.relays.addrs {
		f.URLs = append(f.URLs, "https://"+addr)
	}
	path := tr.clientFile()
	assert.Equal(tr.t, nil, os.WriteFile(path, []byte(f.Text()), 0o600))
	return path
}

func askDriver(ctx context.Context, target string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, target, nil)
	if err != nil {
		return "", err
	}
	request.Close = true
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	return string(body), errors.Join(err, unless(answer.StatusCode == http.StatusOK, "%s", answer.Status))
}

// goDriver does the calls with the client for Go. A call that begins with "poll" gives up each wait
// after a moment, and repeats it.
type goDriver struct {
	*trial
	cfg          client.Config
	uri          string
	db           *client.Client
	session      *client.Session
	office       *client.Leadership
	other        *client.Lock
	watch        *client.Watch
	mirror       *client.Mirror
	registration *client.Registration
	leaders      chan string
}

func newGoDriver(tr *trial) driver {
	tr.saveIn(tr.t.TempDir())
	cfg, uri, err := client.Config{Persistent: true}.WithFile(tr.saveClientFile())
	assert.Equal(tr.t, nil, err)
	d := &goDriver{trial: tr, cfg: cfg, uri: uri}
	d.cfg.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		for i, n := range tr.Machines { // the client learns the nodes' own addresses
			if n.Addr == addr {
				addr = tr.relays.addrs[i]
			}
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	assert.Equal(tr.t, nil, tr.await(func() (err error) {
		d.db, err = d.cfg.Dial(tr.ctx, d.uri)
		return err
	}))
	tr.t.Cleanup(func() { d.db.Close() })
	return d.callFiles
}

func (d *goDriver) callFiles(call string) (result string, err error) {
	var value []byte
	path := d.dir + "value"
	switch call {
	case "get":
		value, _, err = d.db.Get(d.ctx, path)
	case "set":
		return d.setValue()
	case "poll-get":
		err = d.await(func() (err error) {
			ctx, cancel := context.WithTimeout(d.ctx, time.Second/2)
			defer cancel()
			value, _, err = d.db.Get(ctx, path)
			return err
		})
	case "watch":
		var rev int64
		_, rev, err = d.db.Get(d.ctx, path)
		if err == nil {
			d.watch, err = d.db.Watch(d.ctx, path, rev+1)
		}
	case "next-change", "poll-change": // Next cannot be given up
		event, err := d.watch.Next()
		return string(event.Value), err
	case "mirror":
		d.mirror, err = d.db.Mirror(d.ctx, path)
	case "await-mirror":
		err = d.await(func() error {
			f, _ := d.mirror.Get(path)
			value = f.Value
			return unless(string(value) != "old", "the mirror has the old value")
		})
	default:
		return d.callElection(call)
	}
	return string(value), err
}

func (d *goDriver) callElection(call string) (result string, err error) {
	if d.session == nil && (call == "campaign" || call == "lock-other") {
		d.session, err = d.db.NewSession(d.ctx)
		if err != nil {
			return "", err
		}
	}
	switch call {
	case "campaign":
		d.office, err = d.db.Election(d.dir+"boss").Campaign(d.ctx, d.session, []byte("me"))
	case "resign":
		err = d.office.Resign(d.ctx)
	case "lock-other":
		d.other, err = d.session.Lock(d.ctx, d.dir+"other")
	case "held":
		result = fmt.Sprint(d.office.Err() == nil)
	case "other-held":
		result = fmt.Sprint(d.other.Err() == nil)
	case "await-session-end":
		err = d.await(func() error { return unless(d.session.Err() != nil, "the session goes on") })
	case "await-loss":
		err = d.awaitClosed(d.office.Done())
	case "next-leader", "poll-leader":
		if d.leaders == nil {
			d.leaders = make(chan string, 8) // more than any case has
			go d.observe()
		}
		result = <-d.leaders
		err = unless(result != "", "the observer has ended")
	default:
		return d.callRegistration(call)
	}
	return result, err
}

func (d *goDriver) observe() {
	defer close(d.leaders)
	for leader, err := range d.db.Election(d.dir + "boss").Observe(d.ctx) {
		if err == nil {
			d.leaders <- cmp.Or(string(leader.Value), "none")
		}
	}
}

func (d *goDriver) callRegistration(call string) (result string, err error) {
	value := []byte("me")
	switch call {
	case "register":
		d.registration, err = d.db.Register(d.ctx, d.dir, "server", value)
	case "register-sick":
		check := client.HealthCheck{Run: func(context.Context) error { return errors.New("the check returned false") }}
		d.registration, err = d.db.RegisterChecked(d.ctx, d.dir, "server", value, check)
	case "register-background":
		d.db.Close() // its dials would count as those of the registration
		d.registration, err = d.cfg.RegisterInBackground(d.uri, d.dir, "server", value, client.HealthCheck{})
		if err == nil {
			d.t.Cleanup(func() { _ = d.registration.Close(d.ctx) }) // the context has ended
		}
	case "state":
		result = string(d.registration.State())
	case "await-alive":
		err = d.await(func() error { return unless(d.registration.State() == client.SessionAlive, "not alive") })
	case "await-refusal":
		err = d.await(func() error { return unless(errors.Is(d.registration.Problem(), client.ErrIsDir), "not refused") })
	case "await-end":
		err = d.awaitClosed(d.registration.Done())
		if errors.Is(d.registration.Err(), client.ErrReplaced) {
			result = "replaced"
		}
	case "drain":
		err = d.registration.Drain(d.ctx, time.Hour)
	default:
		err = errors.New("no such call")
	}
	return result, err
}

func (d *goDriver) awaitClosed(done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-d.ctx.Done():
		return d.ctx.Err()
	}
}
