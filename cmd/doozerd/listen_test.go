package main

import (
	"context"
	"log/slog"
	"net"
	"testing"

	"github.com/bmizerany/assert"
)

// waitLogged is a log that closes a listener as soon as a program waits for its address.
type waitLogged struct {
	slog.Handler
	l net.Listener
}

func (w waitLogged) Enabled(context.Context, slog.Level) bool { return true }

func (w waitLogged) Handle(context.Context, slog.Record) error { return w.l.Close() }

// A node that is started while the killed one before it still has its ports begins when these are
// free.
func TestAwaitPorts(t *testing.T) {
	for _, web := range []bool{false, true} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		assert.Equal(t, nil, err)
		opt := &options{web: "127.0.0.1:0", webGiven: true}
		opt.peer.Addr = "127.0.0.1:0"
		if web {
			opt.web = l.Addr().String()
		} else {
			opt.peer.Addr = l.Addr().String()
		}
		awaitPorts(t.Context(), opt, slog.New(waitLogged{slog.DiscardHandler, l}))
		assert.Equal(t, nil, cannotListen(l.Addr().String()))
	}
}
