package client

import (
	"errors"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/past/pasttest"
	"github.com/ha/doozer/server"
)

func TestPast(t *testing.T) {
	n := pasttest.NewNode(t, 2)
	begun := time.Now().Add(-time.Hour)
	old := n.Set(begun, "/x", "old")
	for i := range 5 {
		n.Set(begun.Add(time.Duration(i+1)*time.Minute), "/x", "new")
	}
	n.First = old
	srv, err := server.New(server.Config{
		Node:  &apitest.Node{Tree: n.Store},
		Store: n.Store,
		Past:  past.New(n.Store, n),
		Log:   slog.New(slog.DiscardHandler),
	})
	assert.Equal(t, nil, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	go srv.Serve(l)
	defer srv.Shutdown(t.Context())
	c, err := Config{Patient: true}.Dial(shortContext(t), l.Addr().String())
	assert.Equal(t, nil, err)
	defer c.Close()

	rev, err := c.RevAt(t.Context(), begun.Add(time.Second))
	assert.Equal(t, nil, err)
	assert.Equal(t, old, rev)
	_, _, err = c.Get(t.Context(), "/x", At(rev))
	assert.T(t, errors.Is(err, ErrTooLate), err)
	value, _, err := c.Get(t.Context(), "/x", Past(rev))
	assert.Equal(t, "old", string(value), err)
	p, err := c.Search(t.Context(), Search{Glob: "/**", Count: true}, Past(rev))
	assert.Equal(t, nil, err)
	assert.Equal(t, []int{2, 2, int(rev)}, []int{p.Count, len(p.Files), int(p.Rev)})
	for f, err := range c.Walk(t.Context(), "/x", Past(rev)) {
		assert.Equal(t, nil, err)
		assert.Equal(t, "old", string(f.Value))
	}
	_, err = c.RevAt(t.Context(), begun.Add(-time.Second))
	assert.T(t, errors.Is(err, ErrTooLate), err)
}
