package clients

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/proto/secure"
)

// faultCluster is a cluster, with a client that reaches it directly.
type faultCluster struct {
	*testcluster.Cluster
	keys  *secure.Keys // for relays
	admin *client.Client

	// starting has an entry for each trial before the end of its first step. On a busy machine, the
	// handshakes of all trials at once would outlast their requests.
	starting chan struct{}
}

func newFaultCluster(t *testing.T, lease time.Duration, members int) *faultCluster {
	t.Helper()
	cluster := testcluster.ForTest(t, testcluster.Config{Members: members, Rights: []string{"write /trials/**"}})
	keys, err := secure.Issuer{CA: cluster.CA, Key: cluster.CAKey, Lifetime: time.Hour}.Open()
	assert.Equal(t, nil, err)

	ctx, cancel := context.WithTimeout(t.Context(), trialLimit)
	defer cancel()
	admin, err := cluster.Admin.Dial(ctx)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { admin.Close() })
	setup := &trial{faultCluster: &faultCluster{cluster, keys, admin, make(chan struct{}, 4)}, ctx: ctx}
	assert.Equal(t, nil, setup.set(ctl.Lease, lease.String()))
	return setup.faultCluster
}

// trialLimit is the time for all steps of a case.
const trialLimit = 3 * time.Minute

// A trial is the run of one case with one client.
type trial struct {
	faultCase
	*faultCluster
	t       *testing.T
	ctx     context.Context
	dir     string // in the tree
	copy    string // the file for a mirror's saved copy
	user    testcluster.Login
	relays  *relays
	driver  driver
	passed  bool
	started func() // lets the next trial start

	clock      time.Time
	rival      *client.Leadership
	serverRev  int64
	oldSession string
}

type faultStep func(*trial) error

func newTrial(t *testing.T, c faultCase, cluster *faultCluster, overHTTP bool) *trial {
	t.Helper()
	if cluster == nil {
		cluster = newFaultCluster(t, c.lease, 1)
	}
	cluster.starting <- struct{}{}
	started := sync.OnceFunc(func() { <-cluster.starting })
	t.Cleanup(started)

	ctx, cancel := context.WithTimeout(t.Context(), trialLimit)
	t.Cleanup(cancel)
	name := rand.Text()
	tr := &trial{faultCase: c, faultCluster: cluster, t: t, ctx: ctx, dir: "/trials/" + name + "/", started: started}
	tr.user = cluster.User
	if c.ownUser {
		var err error
		tr.user, err = cluster.AddUser(ctx, tr.ownUserName(), "write /trials/**")
		assert.Equal(t, nil, err)
	}

	var targets []string
	for i := range 3 {
		n := cluster.Machines[i%len(cluster.Machines)]
		targets = append(targets, n.Addr)
		if overHTTP {
			targets[i] = n.HTTP
		}
	}
	tr.relays = startRelays(t, cluster, name, targets)
	assert.Equal(t, nil, tr.set(tr.dir+"value", "old"))
	return tr
}

// run does the steps until one fails.
func (tr *trial) run(connect func(*trial) driver) error {
	tr.driver = connect(tr)
	for i, step := range tr.steps {
		err := step(tr)
		tr.started()
		if err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		}
	}
	tr.passed = true
	return nil
}

// await repeats a function until it succeeds. When the trial's time is over, it returns the error.
func (tr *trial) await(try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-tr.ctx.Done():
			return err
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (tr *trial) set(path, value string) error {
	return tr.await(func() error {
		_, err := tr.admin.Set(tr.ctx, path, client.Clobber, []byte(value))
		return err
	})
}

// files returns the files that match a glob.
func (tr *trial) files(glob string) (files []client.File, err error) {
	err = tr.await(func() error {
		files = nil
		for f, err := range tr.admin.Walk(tr.ctx, glob) {
			if err != nil {
				return err
			}
			files = append(files, f)
		}
		return nil
	})
	return files, err
}

// file returns the only file that matches a glob.
func (tr *trial) file(glob string) (client.File, error) {
	files, err := tr.files(glob)
	if len(files) != 1 {
		return client.File{}, errors.Join(err, fmt.Errorf("%s has %d files", glob, len(files)))
	}
	return files[0], nil
}

func (tr *trial) awaitValues(glob string, want ...string) error {
	return tr.await(func() error {
		files, err := tr.files(glob)
		var values []string
		for _, f := range files {
			values = append(values, string(f.Value))
		}
		slices.Sort(values)
		return errors.Join(err, unless(slices.Equal(values, want), "%s has %q, not %q", glob, values, want))
	})
}

// unless returns an error unless a condition holds.
func unless(holds bool, format string, args ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// errWrongResult marks a failure that no stall of the machine explains.
var errWrongResult = errors.New("wrong result")

// call lets the client do something, and compares the result. A stall can cause an error, or cost a
// session with its locks.
func call(name, want string) faultStep {
	return func(tr *trial) error {
		got, err := tr.driver(name)
		if err == nil && !slices.Contains([]string{want, "false", "none", "in doubt"}, got) {
			return fmt.Errorf("%w: %s returned %q, not %q", errWrongResult, name, got, want)
		}
		return unless(err == nil && got == want, "%s returned %q and the error %v, not %q", name, got, err, want)
	}
}

// during runs steps while another one waits.
func during(waiting faultStep, steps ...faultStep) faultStep {
	return func(tr *trial) error {
		ended := make(chan error, 1)
		go func() { ended <- waiting(tr) }()
		for _, step := range steps {
			err := step(tr)
			if err != nil {
				return err
			}
		}
		return <-ended
	}
}

func writeValue(tr *trial) error { return tr.set(tr.dir+"value", "new") }

func blockServerPath(tr *trial) error { return tr.set(tr.dir+"server/file", "") }

func awaitFiles(glob string, values ...string) faultStep {
	return func(tr *trial) error { return tr.awaitValues(tr.dir+glob, values...) }
}

func awaitReason(reason string) faultStep {
	return func(tr *trial) error { return tr.awaitValues(ctl.Unhealthy+tr.dir+"server", reason) }
}

// delete deletes a file at once, even if a lock's holder would otherwise get time to stop.
func (tr *trial) delete(path string) error {
	ctx := client.WithHolder(tr.ctx, client.HolderStopped)
	return tr.await(func() error { return tr.admin.Del(ctx, path, client.Clobber) })
}

func deleteFile(glob string) faultStep {
	return func(tr *trial) error {
		f, err := tr.file(tr.dir + glob)
		if err != nil {
			return err
		}
		return tr.delete(f.Path)
	}
}

func overwriteLock(tr *trial) error {
	f, err := tr.file(tr.dir + "boss/*")
	if err != nil {
		return err
	}
	_, err = tr.admin.Set(client.WithHolder(tr.ctx, client.HolderStopped), f.Path, f.Rev, []byte("edited"))
	return err
}

// reviveLock brings the leader's file back after its release, as a forced quorum can.
func reviveLock(release faultStep) faultStep {
	return func(tr *trial) error {
		link, err := tr.file(ctl.Links + tr.dir + "boss/*")
		if err = errors.Join(err, release(tr)); err != nil {
			return err
		}
		_, err = tr.admin.SetEphemeral(tr.ctx, strings.TrimPrefix(link.Path, ctl.Links), client.Missing, nil, string(link.Value))
		return err
	}
}

func useFastMode(tr *trial) error { return tr.set(ctl.Durable, ctl.DurableOff) }

func restartNode(tr *trial) error {
	tr.Kill(0)
	return tr.Start(0)
}

func deleteSession(tr *trial) error {
	link, err := tr.file(ctl.Links + tr.dir + "server")
	if err != nil {
		return err
	}
	tr.oldSession = string(link.Value)
	return tr.delete(ctl.Sessions + "/" + tr.oldSession)
}

func awaitNewSession(tr *trial) error {
	return tr.await(func() error {
		link, err := tr.file(ctl.Links + tr.dir + "server")
		return errors.Join(err, unless(string(link.Value) != tr.oldSession, "the file has its old session"))
	})
}

// nextSessionChange returns the next change of the leader's session.
func (tr *trial) nextSessionChange() (client.Event, error) {
	link, err := tr.file(ctl.Links + tr.dir + "boss/*") // a slow start can leave further sessions
	if err != nil {
		return client.Event{}, err
	}
	session, err := tr.file(ctl.Sessions + "/" + string(link.Value))
	if err != nil {
		return client.Event{}, err
	}
	return tr.admin.Wait(tr.ctx, session.Path, session.Rev+1)
}

func awaitRenewal(tr *trial) error {
	change, err := tr.nextSessionChange()
	return errors.Join(err, unless(!change.Del, "the session has expired"))
}

func renewsForLease(tr *trial) (err error) {
	for begun := time.Now(); err == nil && time.Since(begun) < tr.lease; {
		err = awaitRenewal(tr)
	}
	return err
}

func expiresWithoutRenewal(tr *trial) error {
	change, err := tr.nextSessionChange()
	if err != nil {
		return err
	}
	return unless(change.Del, "%w: the session has got a lease that its client does not know", errWrongResult)
}

func setLease(lease time.Duration) faultStep {
	return func(tr *trial) error { return tr.set(ctl.Lease, lease.String()) }
}

func (tr *trial) ownUserName() string { return "u" + strings.ToLower(filepath.Base(tr.dir)) }

func deleteUser(tr *trial) error { return tr.delete(rights.FilePath(tr.ownUserName())) }

func delayAnswers(delay time.Duration) faultStep {
	return func(tr *trial) error {
		tr.relays.delay.Store(int64(delay))
		return nil
	}
}

func rivalLeads(tr *trial) error {
	s, err := tr.admin.NewSession(tr.ctx)
	if err == nil {
		tr.rival, err = tr.admin.Election(tr.dir+"boss").Campaign(tr.ctx, s, []byte("rival"))
	}
	return err
}

func rivalResigns(tr *trial) error { return tr.rival.Resign(tr.ctx) }

func rivalRegisters(tr *trial) error {
	_, err := tr.admin.Register(tr.ctx, tr.dir, "server", []byte("rival"))
	return err
}

// unlistedWhileDraining begins a drain of an hour, which the end of the trial cuts off.
func unlistedWhileDraining(tr *trial) error {
	ended := make(chan error, 1)
	go func() { ended <- call("drain", "")(tr) }()
	err := errors.Join(awaitFiles("server")(tr), call("state", "ended")(tr))
	return errors.Join(err, unless(len(ended) == 0, "drain did not wait"))
}

const drainedText = "drained: out of rotation"

// setMark takes the server out of rotation by the recipe in doc/proto.md.
func setMark(tr *trial) error {
	path := tr.dir + "server"
	return tr.await(func() error {
		value, rev, err := tr.admin.Get(tr.ctx, path)
		if err != nil {
			return err
		}
		txn := new(client.Txn).Check(path, rev).Set(ctl.Drained+path, client.Clobber, nil)
		if rev != client.Missing {
			txn.Set(path, rev, value)
		}
		_, err = tr.admin.Commit(tr.ctx, txn)
		return err
	})
}

func changeServerValue(tr *trial) error { return tr.set(tr.dir+"server", "new") }

// deleteMark does not wake the server, like the end of a TTL.
func deleteMark(tr *trial) error { return tr.delete(ctl.Drained + tr.dir + "server") }

// blockMark puts a directory in the place of the server's mark.
func blockMark(tr *trial) error {
	return tr.await(func() error {
		_, err := tr.admin.Set(tr.ctx, ctl.Drained+tr.dir+"server/below", client.Clobber, nil)
		return err
	})
}

func serverIsMissing(tr *trial) error {
	_, rev, err := tr.admin.Get(tr.ctx, tr.dir+"server")
	return errors.Join(err, unless(rev == client.Missing, "%w: the server is listed", errWrongResult))
}

func noteServer(tr *trial) error {
	f, err := tr.file(tr.dir + "server")
	tr.serverRev = f.Rev
	return err
}

func serverIsUnchanged(tr *trial) error {
	f, err := tr.file(tr.dir + "server")
	return errors.Join(err, unless(f.Rev == tr.serverRev, "the server was registered again"))
}

func startClock(tr *trial) error {
	tr.clock = time.Now()
	return nil
}

// leaseHasPassed checks that a holder in doubt had as long to stop as before an expiry. Clients
// round their timers, and load only adds time.
func leaseHasPassed(tr *trial) error {
	took := time.Since(tr.clock)
	return unless(took >= tr.lease*99/100, "%w: the lock was passed on after %v", errWrongResult, took)
}

func pauseNode(tr *trial) error {
	tr.Pause(0)
	return nil
}

func resumeNode(tr *trial) error {
	tr.Resume(0)
	return nil
}

func copyExists(tr *trial) error {
	return tr.await(func() error {
		_, err := os.Stat(tr.copy)
		return err
	})
}

// saveIn chooses the file for the saved copy.
func (tr *trial) saveIn(folder string) { tr.copy = filepath.Join(folder, filepath.Base(tr.dir)) }

func silenceNode(tr *trial) error { return tr.relays.silenceLatest() }

func refuseConnections(tr *trial) error {
	tr.relays.refuse("")
	return nil
}

func proxyAnswers(status int, body string) faultStep {
	kind := "text/plain"
	if strings.HasPrefix(body, "{") {
		kind = "application/json"
	}
	return func(tr *trial) error {
		tr.relays.refuse(fmt.Sprintf("HTTP/1.1 %d %s\r\nContent-Type: %s\r\nContent-Length: %d\r\n"+
			"Location: /login\r\nConnection: close\r\n\r\n%s", status, http.StatusText(status), kind, len(body), body))
		return nil
	}
}

// awaitRefused waits until the relays have refused a path twice, so the client has tried again.
// "" stands for a connection.
func awaitRefused(path string) faultStep {
	return func(tr *trial) error {
		return tr.await(func() error { return unless(tr.relays.refusals(path) >= 2, "%q was not repeated", path) })
	}
}

func reconnect(tr *trial) error {
	tr.relays.accept()
	return nil
}
