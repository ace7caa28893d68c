package client

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/proto"
)

// These tests choose among scripted nodes. Package e2e tests the results at real nodes of release 1.11.0.

// newMixedWorld returns a cluster whose nodes are all old, and a client of the node "a:1".
func newMixedWorld(t *testing.T, cfg Config, others ...string) (*fakeCluster, *Client) {
	w := newWorld(t, append(others, "a:1")...)
	for _, node := range w.nodes {
		node.isOld = true
	}
	cfg.DialContext = w.dial
	c := w.client(cfg, "a:1")
	t.Cleanup(func() { c.Close(); w.serving.Wait() })
	synctest.Wait()
	for _, addr := range others {
		c.conns.SetNodeAddr(addr, addr)
	}
	return w, c
}

// upgrade restarts a node with the new release, or with the old one.
func (w *fakeCluster) upgrade(addr string, isNew bool) {
	w.do(addr, func(a *fakeMember) { a.isOld = !isNew })
	w.cut(addr)
}

func listPath(ctx context.Context, c *Client) error {
	_, err := c.Search(ctx, Search{Glob: "/jobs"})
	return err
}

func TestRequestFindsTheOnlyNewNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newMixedWorld(t, Config{}, "b:1", "c:1", "d:1", "e:1")
		err := listPath(t.Context(), c)
		assert.T(t, errors.Is(err, ErrOldNodes) && strings.Contains(err.Error(), "upgrade the nodes first"), err)
		err = c.Del(t.Context(), "/ctl/sess/s", Clobber)
		assert.T(t, errors.Is(err, ErrOldNodes) && !errors.Is(err, ErrOutcomeUnknown), err)

		w.upgrade("d:1", true)
		time.Sleep(time.Minute)
		assert.Equal(t, nil, listPath(t.Context(), c))
		for addr := range w.nodes {
			assert.Equal(t, addr == "d:1", w.got(addr, proto.Request_LIST) > 0, addr)
			assert.Equal(t, 0, w.got(addr, proto.Request_DEL)+w.got(addr, proto.Request_TXN), addr)
		}
	})
}

func TestPatientClientWaitsForANewNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		w, c := newMixedWorld(t, Config{Patient: true, Log: slog.New(slog.NewTextHandler(&log, nil))}, "b:1")
		limited, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := listPath(limited, c)
		assert.T(t, errors.Is(err, ErrOldNodes) && errors.Is(err, context.DeadlineExceeded), err)

		time.AfterFunc(time.Hour, func() { w.upgrade("b:1", true) })
		assert.Equal(t, nil, listPath(t.Context(), c))
		log.mu.Lock()
		defer log.mu.Unlock()
		assert.Equal(t, 1, strings.Count(log.buf.String(), clientlog.OldNodes))
	})
}

func TestRunningMirrorOutlastsARollBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newMixedWorld(t, Config{Log: slog.New(slog.DiscardHandler)})
		_, err := c.Watch(t.Context(), "/jobs", 0)
		assert.T(t, errors.Is(err, ErrOldNodes), err)
		_, err = c.Watch(t.Context(), "/jobs/*", 0)
		assert.Equal(t, nil, err)

		w.upgrade("a:1", true)
		time.Sleep(time.Minute)
		m := startMirror(t, c, "/jobs")
		w.upgrade("a:1", false)
		time.Sleep(time.Hour)
		assert.T(t, errors.Is(m.Problem(), ErrOldNodes), m.Problem())

		follows := w.got("a:1", proto.Request_FOLLOW)
		w.upgrade("a:1", true)
		time.Sleep(time.Minute)
		assert.Equal(t, nil, m.Problem())
		assert.Equal(t, follows+1, w.got("a:1", proto.Request_FOLLOW))
	})
}
