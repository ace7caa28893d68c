package peer

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/meta/origin"
)

// Each change of a client has a time and an author, from the first write to a new cluster.
func TestOriginInNewCluster(t *testing.T) {
	n := start(t, testConfig())
	began := time.Now().Add(-time.Millisecond)
	_, err := n.dial(t).Set(t.Context(), "/x", client.Missing, nil)
	assert.Equal(t, nil, err)
	f, _ := n.Store.View().File("/x")
	by := origin.Of(f.Fields)
	assert.Equal(t, "127.0.0.1", by.Author)
	assert.T(t, !by.Time.Before(began) && !by.Time.After(time.Now()), by)
}

// Changes have a time and an author. All nodes keep them, also one that copies the tree later.
//
// The test runs in real time, because clients on memnet have no address as an author.
func TestOriginOfChanges(t *testing.T) {
	first := start(t, testConfig())
	c := first.dial(t)
	w, err := c.Watch(t.Context(), "/x", 0)
	assert.Equal(t, nil, err)
	defer w.Close()
	next := func() client.Event {
		t.Helper()
		ev, err := w.Next()
		assert.Equal(t, nil, err)
		return ev
	}
	_, err = c.Set(t.Context(), "/x", client.Clobber, nil)
	assert.Equal(t, nil, err)
	next()

	began := time.Now().Add(-time.Millisecond)
	for _, change := range []func() error{
		func() error { return c.Del(t.Context(), "/x", client.Clobber) },
		func() error {
			_, err := c.Commit(t.Context(), new(client.Txn).Set("/x", client.Clobber, nil))
			return err
		},
		func() error { _, err := c.Set(t.Context(), "/x", client.Clobber, []byte("value")); return err },
	} {
		assert.Equal(t, nil, change())
		ev := next()
		assert.Equal(t, "127.0.0.1", ev.Author)
		assert.T(t, !ev.Time.Before(began) && !ev.Time.After(time.Now()), ev)
	}
	late := start(t, testConfig(first.Started.Addr))
	want, _ := first.Store.View().File("/x")
	got, _ := late.Store.View().File("/x")
	assert.Equal(t, want, got)
	assert.Equal(t, "127.0.0.1", origin.Of(got.Fields).Author)
}
