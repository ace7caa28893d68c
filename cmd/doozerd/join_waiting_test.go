package main

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/doozerd/internal/setup"
	"github.com/ha/doozer/internal/test/kit/freeaddr"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer"
)

func TestJoinSaysWhyNodeWaits(t *testing.T) {
	addrs, err := freeaddr.Reserve("127.0.0.1")
	assert.Equal(t, nil, err)
	dir := t.TempDir()
	_, err = journal.CreateID(dir, 0o600)
	assert.Equal(t, nil, err)
	ended := make(chan error, 1)
	go func() {
		ended <- peer.Run(t.Context(), peer.Config{Addr: addrs[0], Recover: dir, BootstrapOnce: true,
			Log: slog.New(slog.DiscardHandler), WhyWaiting: func() string { return "its reason" }})
	}()
	t.Cleanup(func() { assert.Equal(t, nil, <-ended) })

	var said strings.Builder
	v, settings := &joinVerb{console: console{&said, &said}}, t.TempDir()
	assert.Equal(t, nil, os.WriteFile(filepath.Join(settings, setup.SettingsFile), []byte("listen = "+addrs[0]), 0o600))
	v.machine, err = openMachine(t.Context(), settings, false)
	assert.Equal(t, nil, err)
	poll.Until(t, "join warns", func() bool { return v.warnOfDecision(t.Context()) })
	assert.T(t, strings.Contains(said.String(), "its reason"), said.String())
}
