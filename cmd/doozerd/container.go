package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer"
)

// This file has what a node needs in the container image, which has neither a shell nor a service
// manager.

// advertiseIfAlone applies -allow-alone: a single node that listens on all interfaces advertises
// 127.0.0.1. The container image cannot simply set -advertise, because a node looks for its own address
// in -peers only if -advertise is empty.
func (opt *options) advertiseIfAlone() {
	cfg := &opt.peer
	host, port, err := net.SplitHostPort(cfg.Addr)
	isAlone := len(cfg.Attach) == 0 && opt.names == "" && cfg.Members <= 1
	if opt.allowAlone && isAlone && cfg.Advertise == "" && err == nil && hostport.IsWildcard(host) {
		cfg.Advertise = net.JoinHostPort("127.0.0.1", port)
	}
}

// useVolume applies -volume. A node that can only join a running cluster cannot have a data directory.
func (opt *options) useVolume() {
	cfg := &opt.peer
	onlyJoins := len(cfg.Attach) > 0 && cfg.Members == 0 || len(cfg.Attach) == 0 && opt.names != ""
	if opt.volume != "" && cfg.Recover == "" && !onlyJoins && isMountPoint(opt.volume) {
		cfg.Recover, opt.given["data-dir"] = opt.volume, true
	}
}

// isMountPoint reports whether Linux lists a mount at dir. Comparing devices would miss a volume on the
// file system of the container's root.
func isMountPoint(dir string) bool {
	table, _ := os.ReadFile("/proc/self/mountinfo") // without the table, no mount is known
	for line := range strings.Lines(string(table)) {
		if fields := strings.Fields(line); len(fields) > 4 && fields[4] == filepath.Clean(dir) {
			return true
		}
	}
	return false
}

// stayIdle implements -idle: it keeps the process running, without a node, until ctx ends.
func stayIdle(ctx context.Context, stderr io.Writer) {
	fmt.Fprintln(stderr, "doozerd is idle: no node runs here until it starts without -idle")
	fmt.Fprintln(stderr, "With the Helm chart, upgrade with --set idle=false, and delete the idle pods: "+
		"doozer help doc/kubernetes-runbook.md#restore")
	<-ctx.Done()
}

// permitBootstrap implements -may-bootstrap: it creates the permit file in the data directory dir, which
// allows the node to bootstrap an empty cluster. It replaces an existing permit, which may have expired.
func permitBootstrap(dir string) error {
	if dir == "" {
		return errors.New("-may-bootstrap: give the node's settings with -config, or its data directory with -data-dir")
	}
	path := filepath.Join(dir, peer.BootstrapPermit)
	_ = os.Remove(path) // a failure shows below, when the file is created with O_EXCL

	// With O_EXCL, the call does not follow a symbolic link that the node's user may have put there.
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return fmt.Errorf("-may-bootstrap: %w", err)
	}
	return f.Close()
}

// permitNewCluster implements -may-bootstrap-until.
func (opt *options) permitNewCluster() error {
	if !opt.peer.BootstrapOnce || time.Now().Unix() >= opt.newUntil {
		return nil
	}
	if err := os.MkdirAll(opt.peer.Recover, 0o700); err != nil {
		return err
	}
	return permitBootstrap(opt.peer.Recover)
}

// checkNewVolume returns an error if the data directory has no journal, and the node's user lacks
// permission to create one. The error does not stop the node, because another user's program may be
// about to write the journal.
func (opt *options) checkNewVolume() error {
	dir := opt.peer.Recover
	if dir == "" || opt.socket != "" {
		return nil
	}
	if _, err := journal.ReadID(dir); err == nil || !errors.Is(checkWritable(dir), fs.ErrPermission) {
		return nil
	}
	return fmt.Errorf("user %d may not write the data directory %s: make that user the owner of the "+
		"directory or volume, or set fsGroup in a pod", os.Getuid(), dir)
}
