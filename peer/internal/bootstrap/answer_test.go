package bootstrap

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/proto"
)

func TestMayLearnReason(t *testing.T) {
	guarded, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	for _, c := range []struct {
		secrets *access.Secrets
		verb    proto.Request_Verb
		value   string
		want    bool
	}{
		{guarded, proto.Request_ACCESS, "ro", true},
		{guarded, proto.Request_ACCESS, "rw", true},
		{guarded, proto.Request_ACCESS, "wrong", false},
		{guarded, proto.Request_ACCESS, "", false},
		{guarded, proto.Request_STATUS, "", false},
		{access.Open(), proto.Request_STATUS, "", true},
		{access.Open(), proto.Request_GET, "", false}, // other nodes compare this refusal's text
	} {
		got := mayLearnReason(c.secrets, &proto.Request{Verb: &c.verb, Value: []byte(c.value)})
		assert.Equal(t, c.want, got, c.verb, c.value)
	}
}

// A node that finds no cluster to attach to tells clients why it waits, but not at once.
func TestAttachingNodeTellsReason(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	handoff := proto.NewHandoffListener(l)
	defer handoff.Close()
	seed, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)

	cfg := &Config{
		Attach: []string{seed}, AttachTimeout: time.Hour, Log: slog.New(slog.DiscardHandler),
		WhyWaiting: func() string { return "the reason" },
	}
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	var finding sync.WaitGroup
	defer finding.Wait()
	defer stop()
	begun := time.Now()
	finding.Go(func() {
		_, _ = FindTree(ctx, *cfg, &handshake.Identity{ID: "A", Secrets: access.Open()}, handoff) // it ends with ctx
	})

	c, err := client.Config{Pinned: true, Patient: true}.Dial(ctx, l.Addr().String())
	assert.Equal(t, nil, err)
	defer c.Close()
	_, err = c.Status(ctx)
	assert.T(t, errors.Is(err, client.ErrReadonly) && strings.HasSuffix(err.Error(), "the reason"), err)
	assert.T(t, time.Since(begun) >= refusalDelay, "a client was refused after the first attempt")
}
