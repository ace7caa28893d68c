package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozerd/internal/setup"
	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer"
)

// This file implements -check. The check calls prepareNode, as a real start does. It also looks for
// faults with which a node would start, but then wait without limit.

// checkStart returns an error if a node with these options could not start. If a doozerd already
// listens at its address, addresses in use are no error: that node will be restarted.
func checkStart(ctx context.Context, opt *options, log *slog.Logger) error {
	err := secrets.CheckUnitFile(secrets.UnitFile, func(text string) { log.Warn(text) })
	if errors.Is(err, fs.ErrPermission) {
		log.Info("only root can check the secrets: sudo doozerd -check-secrets " + secrets.UnitFile)
	} else if err != nil {
		return err
	}

	if path, _ := filepath.Abs(opt.file); path == packageFile(setup.SettingsFile) {
		if err := checkJournalUnit(ctx, opt.peer.Recover, false); err != nil {
			return err
		}
	}
	return checkNode(ctx, opt, doozerdListens(ctx, opt.peer.Addr, opt.tls), log)
}

// checkNode is the part of checkStart that checks the options, and not the secrets file or the systemd
// units. If running is true, the node already runs, so its addresses may be in use.
func checkNode(ctx context.Context, opt *options, running bool, log *slog.Logger) error {
	if running {
		opt.web = ""
		if opt.dns.Addr != "" {
			opt.dns.Addr = "127.0.0.1:0" // a free port, so that the other DNS settings are still checked
		}
	}

	begun, err := prepareNode(opt, log)
	if err != nil {
		return errors.Join(err, checkPrograms(opt))
	}

	err = errors.Join(checkWriter(opt.peer.Recover, opt.socket), checkEtcd(ctx, opt, running, log),
		begun.cfg.CheckRestore(ctx))
	begun.close()
	if err != nil {
		return err
	}
	if begun.cfg.Keys != nil {
		begun.cfg.Keys.Remind(log)
	}
	system := reachability{net.ResolveTCPAddr, net.InterfaceAddrs}
	// If the node is running, only warn. It occupies the port that is needed to test whether an address
	// in -peers is forwarded to this machine.
	if running {
		if system.mayLackOwnSeed(&begun.cfg) {
			log.Warn("no address of -peers is of this machine: unless one is forwarded here, the node needs -advertise")
		}
		return nil
	}
	if err := cannotListen(opt.peer.Addr); err != nil {
		return err
	}
	return system.checkOwnSeed(ctx, &begun.cfg)
}

// checkPrograms returns an error for each program that the node would start, and cannot find.
func checkPrograms(opt *options) error {
	var noBackup, noEtcd error
	if opt.peer.Recover != "" && opt.socket == "" {
		_, noBackup = findBackup()
	}
	if opt.etcd.addr != "" {
		_, noEtcd = findEtcd()
	}
	return errors.Join(noBackup, noEtcd)
}

// doozerdListens reports whether a doozerd listens at an address. It looks for the node's health
// socket first, because a connection fails if the certificate does not name the host of -listen. That is
// usual with ":8046".
func doozerdListens(ctx context.Context, addr string, files client.Files) bool {
	if names, _ := listHealthSockets(); isTaken(addr) && len(healthSocketsOf(names, addr)) > 0 {
		return true
	}
	ctx, cancel := wait.WithStepLimit(ctx, time.Second, context.DeadlineExceeded)
	defer cancel()
	c, err := client.Config{Pinned: true, TLS: files}.Dial(ctx, addr)
	if err != nil {
		return false
	}
	defer c.Close()
	_, err = c.Self(ctx)
	return err == nil
}

// checkWriter returns an error if no program would write the journal in the data directory dir. socket
// is the value of -journal-socket. If it is set, the journal's writer is a separate service, which may
// run as another user.
func checkWriter(dir, socket string) error {
	if dir == "" || journal.IsReserved(dir) {
		return nil
	}
	if socket != "" {
		if _, err := os.Stat(dir); err != nil {
			return errors.New("-data-dir: there is no directory " + dir + ": doozer-backup run -member -d creates it")
		}
		return nil
	}

	if _, err := findBackup(); err != nil {
		return err
	}
	if err := checkWritable(dir); err != nil {
		return fmt.Errorf("-data-dir: the journal cannot be written: %w", err)
	}
	return nil
}

// journalFile matches the names of the files that the journal's writer has to open.
var journalFile = regexp.MustCompile(`^(id|lock(\..*)?|[\d-]+\.(seg|snap))$`)

// checkWritable returns an error if this user cannot write a journal in dir, or cannot create dir. It
// changes nothing.
func checkWritable(dir string) error {
	existing, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	for _, err := os.Lstat(existing); errors.Is(err, fs.ErrNotExist); _, err = os.Lstat(existing) {
		existing = filepath.Dir(existing)
	}
	if _, err := os.Stat(existing); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s is a link to a directory that does not exist", existing)
	}
	if err := unix.Access(existing, unix.W_OK|unix.X_OK); err != nil {
		return fmt.Errorf("%s: %w", existing, err)
	}

	entries, _ := os.ReadDir(dir) // dir may be missing; openJournal has reported other errors
	for _, e := range entries {
		if !journalFile.MatchString(e.Name()) {
			continue
		}
		path := filepath.Join(dir, e.Name())
		// Ignore a missing file: a running journal writer may have removed it since ReadDir.
		if err := unix.Access(path, unix.R_OK); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}

// seedWait is how long -check waits, after dialing the addresses in -peers, for one of those connections
// to arrive at its own listener.
const seedWait = 2 * time.Second

// checkOwnSeed returns an error if a node that listens on all interfaces, as with "-listen :8046", could
// not find the address at which other nodes reach it. Without -advertise, the node uses the seed (an
// address in -peers) that leads to itself, and a spare has no such seed. The -listen address must be
// free.
func (r reachability) checkOwnSeed(ctx context.Context, cfg *peer.Config) error {
	if !r.mayLackOwnSeed(cfg) {
		return nil
	}

	// A router or a container's host may forward an address in -peers to this machine.
	if reached, err := isReachedAt(ctx, cfg.Addr, cfg.Attach); err != nil || reached {
		return err
	}
	return fmt.Errorf("no address of -peers leads to this node, so %q is %w", cfg.Addr, peer.ErrNotDialable)
}

// mayLackOwnSeed reports whether the node may fail to find its own address. It listens on all interfaces
// without -advertise, so it has to pick that address from -peers, but no entry has its port and an IP
// address of this machine.
func (r reachability) mayLackOwnSeed(cfg *peer.Config) bool {
	host, port, err := net.SplitHostPort(cfg.Addr)
	if err != nil || !hostport.IsWildcard(host) || cfg.Advertise != "" || len(cfg.Attach) == 0 {
		return false
	}
	for _, seed := range cfg.Attach {
		if _, err := r.resolve("tcp", seed); err != nil {
			return false // an unresolved name may enter DNS when the node starts, as in Kubernetes
		}
		if _, at, _ := net.SplitHostPort(seed); at == port && r.isOwn(seed) {
			return false
		}
	}
	return true
}

// isReachedAt listens at addr, dials seeds (the addresses in -peers), and reports whether a connection
// arrives.
func isReachedAt(ctx context.Context, addr string, seeds []string) (bool, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return false, fmt.Errorf("-listen: %w", err)
	}
	var dialing sync.WaitGroup
	defer dialing.Wait()
	ctx, cancel := wait.WithStepLimit(ctx, seedWait, context.DeadlineExceeded)
	defer cancel()
	dialing.Go(func() {
		<-ctx.Done()
		l.Close()
	})

	for _, seed := range seeds {
		dialing.Go(func() {
			if conn, err := lookup.Dial(ctx, "tcp", seed); err == nil {
				<-ctx.Done() // stay connected: a proxy might not forward a connection that closes at once
				conn.Close()
			}
		})
	}
	conn, err := l.Accept()
	if err != nil {
		return false, nil
	}
	conn.Close()
	return true, nil
}
