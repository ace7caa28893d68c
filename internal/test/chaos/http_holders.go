package main

import (
	"bufio"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/consistency"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// startWebHolders lets two more programs take the lock, over HTTP and in Python.
func (c *campaign) startWebHolders(ctx context.Context) {
	c.background.Go(func() { (&httpHolder{history: &c.history, holder: 3, cluster: c.cluster}).run(ctx) })
	if _, err := os.Stat(pythonClient); err != nil {
		fmt.Printf("no client in Python takes the lock: %v\n", err)
		return
	}

	c.background.Go(func() {
		if err := c.runPython(ctx, 4, c.seed, c.cluster.User.File); err != nil {
			c.ended.Add(err.Error())
		}
	})
}

// httpHolder takes the lock over HTTP, as a script with curl does.
type httpHolder struct {
	*history
	holder  int
	cluster *testcluster.Cluster

	session string
	lease   time.Duration
	renewed time.Duration // on the history's clock: when the latest renewal began that was answered
}

// run takes the lock again and again until the context ends.
func (h *httpHolder) run(ctx context.Context) {
	for wait.Sleep(ctx, h.rand.Duration(100*time.Millisecond)) {
		for err := h.renew(ctx, "POST", "/v1/sessions"); err == nil; {
			err = h.holdOnce(ctx)
		}
	}
}

// renew begins or renews the session.
func (h *httpHolder) renew(ctx context.Context, method, path string) error {
	begun := h.now()
	var s struct {
		Session string
		Lease   int64 `json:"lease_ms"`
	}
	if err := h.ask(ctx, method, path, time.Second, &s); err != nil {
		return err
	}
	h.session, h.lease, h.renewed = s.Session, time.Duration(s.Lease)*time.Millisecond, begun
	return nil
}

var errSessionOver = errors.New("the session is over")

// keepAlive renews the session if that is due. It returns nil if the cluster certainly keeps the
// session, and gives up in time, as doc/proto.md asks of clients.
func (h *httpHolder) keepAlive(ctx context.Context) error {
	if h.now()-h.renewed > h.lease/3 {
		_ = h.renew(ctx, "PUT", "/v1/sessions/"+h.session) // the next call tries again
	}
	if h.now()-h.renewed >= h.lease*4/5 {
		return errSessionOver
	}
	return ctx.Err()
}

// holdOnce waits for the lock, holds it for some time, and releases it. After an error the caller
// needs a new session.
func (h *httpHolder) holdOnce(ctx context.Context) error {
	lock := "/v1/locks" + lockPath + "?session=" + h.session
	var l struct {
		Held  bool
		Token int64
	}

	for !l.Held {
		if err := h.keepAlive(ctx); err != nil {
			return err
		}
		if err := h.ask(ctx, "POST", lock+"&wait=1", 2*time.Second, &l); errors.Is(err, errSessionOver) {
			return err
		}
	}

	h.holdLock(ctx, h.holder, l.Token, func() bool { return h.keepAlive(ctx) == nil })
	for { // until that is certain: the session would have the lock again
		if err := h.ask(ctx, "DELETE", lock, 2*time.Second, nil); err == nil {
			return nil
		}
		if err := h.keepAlive(ctx); err != nil {
			return err
		}
	}
}

// ask sends a request to any node, and decodes the answer. After an error it rests for a moment,
// since the caller tries again.
func (h *httpHolder) ask(ctx context.Context, method, path string, most time.Duration, answer any) (err error) {
	defer func() {
		if err != nil {
			wait.Sleep(ctx, 20*time.Millisecond)
		}
	}()

	urls := h.cluster.URLs()
	resp, body, err := askOverHTTP(ctx, h.cluster, most, method, urls[h.rand.IntN(len(urls))]+path)
	if err != nil {
		return err
	}

	switch {
	case resp.StatusCode == http.StatusNotFound:
		return errSessionOver
	case resp.StatusCode/100 != 2:
		return errors.New(resp.Status)
	case answer == nil:
		return nil
	}
	return json.Unmarshal([]byte(body), answer)
}

//go:embed holder.py
var pythonHolder string

// pythonClient is where the client for Python is, from the root of the repository.
const pythonClient = "client/python/src"

// runPython lets a program in Python take the lock until the context ends.
func (h *history) runPython(ctx context.Context, holder int, seed uint64, clientFile string) error {
	cmd := exec.CommandContext(ctx, "python3", "-c", pythonHolder, clientFile, lockPath, fmt.Sprint(seed))
	cmd.Env = append(os.Environ(), "PYTHONPATH="+pythonClient)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}

	var clock unix.Timespec // the one that Python reads
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &clock); err != nil {
		return err
	}

	ahead := time.Duration(clock.Nano()) - h.now()
	if err := cmd.Start(); err != nil {
		return err
	}

	for lines := bufio.NewScanner(out); lines.Scan(); {
		g := consistency.Grant{Holder: holder}
		if _, err := fmt.Sscan(lines.Text(), &g.Token, &g.From, &g.Until); err != nil {
			return errors.Join(fmt.Errorf("%q: %w", lines.Text(), err), cmd.Wait())
		}
		g.From, g.Until = g.From-ahead, g.Until-ahead
		h.grants.Add(g)
	}

	if err := cmd.Wait(); ctx.Err() == nil {
		return fmt.Errorf("%w: the program in Python has ended: %w", errViolated, err)
	}
	return nil
}
