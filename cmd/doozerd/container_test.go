package main

import (
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/peer"
)

// -allow-alone gives an address only to a node that has none, and expects no other node.
func TestAllowAlone(t *testing.T) {
	parse := func(args string) (*options, error) {
		return parseSettings(strings.Fields("-allow-alone -listen 0.0.0.0:9046 "+args), io.Discard)
	}
	for args, want := range map[string]string{
		"":                                "127.0.0.1:9046",
		"-advertise a:1":                  "a:1",
		"-listen 127.0.0.2:1":             "",
		"-peers a:9046,b:9046 -members 2": "",
	} {
		opt, err := parse(args)
		assert.Equal(t, nil, err, args)
		assert.Equal(t, want, opt.peer.Advertise, args)
	}
	for _, args := range []string{"-allow-alone=false", "-peers a:1", "-members 3", "-b doozer:?ca=a:1"} {
		_, err := parse(args)
		require.ErrorIs(t, err, peer.ErrNotDialable)
	}
}

func TestMountedVolumeIsDataDirectory(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the image runs on Linux")
	}
	for args, want := range map[string]string{
		"-volume /proc":                "/proc",
		"-volume /proc -data-dir data": "data",
		"-volume /proc -peers a:1":     "",
		"-volume " + t.TempDir():       "",
	} {
		opt, err := parseSettings(strings.Fields(args), io.Discard)
		assert.Equal(t, nil, err, args)
		assert.Equal(t, want, opt.peer.Recover, args)
	}
}

func TestIdleLeavesDataDirectoryAlone(t *testing.T) {
	dir := t.TempDir()
	n := startNode(t, "-idle", "-data-dir", dir)
	n.awaitLog("(doozerd is idle)")
	n.awaitLog("(--set idle=false)")
	n.stop()
	assert.Equal(t, nil, os.Remove(dir)) // it is empty
}

func TestMayBootstrapWritesAndRenewsPermit(t *testing.T) {
	dir, old := t.TempDir(), time.Now().Add(-48*time.Hour)
	path := filepath.Join(dir, peer.BootstrapPermit)
	for range 2 {
		status, out := exit(t, "-may-bootstrap", "-data-dir", dir)
		assert.Equal(t, 0, status, out)
		info, err := os.Stat(path)
		assert.Equal(t, nil, err)
		assert.T(t, info.ModTime().After(old.Add(time.Hour)), info.ModTime())
		assert.Equal(t, nil, os.Chtimes(path, old, old))
	}

	status, out := exit(t, "-may-bootstrap")
	assert.Equal(t, 1, status)
	require.Contains(t, out, "-data-dir")
}

func TestPermitOfNewReleaseExpires(t *testing.T) {
	for left, want := range map[time.Duration]bool{time.Hour: true, -time.Second: false} {
		dir := filepath.Join(t.TempDir(), "data")
		opt := &options{peer: peer.Config{Recover: dir, BootstrapOnce: true}, newUntil: time.Now().Add(left).Unix()}
		assert.Equal(t, nil, opt.permitNewCluster())
		_, err := os.Stat(filepath.Join(dir, peer.BootstrapPermit))
		assert.Equal(t, want, err == nil, left)
	}
}

func TestUnwritableVolumeIsNotHealthy(t *testing.T) {
	if os.Getuid() == 0 {
		t.Skip("root ignores permissions")
	}
	opt := &options{peer: peer.Config{Recover: t.TempDir()}}
	h := new(healthChecks)
	h.checkUntilStart(opt.checkNewVolume)

	assert.Equal(t, nil, os.Chmod(opt.peer.Recover, 0o555))
	require.Contains(t, h.checkNode(), "may not write the data directory "+opt.peer.Recover)
	assert.Equal(t, nil, os.Chmod(opt.peer.Recover, 0o755))
	assert.Equal(t, aliveAnswer, h.checkNode())
}
