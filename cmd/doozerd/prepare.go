package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/version"
	"github.com/ha/doozer/internal/dnsserver"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer"
)

// prepared has everything that is opened before the node starts.
type prepared struct {
	cfg  peer.Config
	snap *snapshot         // the tree to begin with; nil: none was given
	page net.Listener      // nil: there is to be none
	dns  *dnsserver.Server // nil: the same
}

// prepareNode opens the files and addresses in the options. A node that starts and -check find the same errors in this
// way.
func prepareNode(opt *options, log *slog.Logger) (*prepared, error) {
	p := &prepared{cfg: opt.peer}
	p.cfg.Log, p.cfg.Version = log, version.Short()
	if err := p.openParts(opt); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *prepared) openParts(opt *options) (err error) {
	if p.cfg.Keys, err = opt.openKeys(); err != nil {
		return err
	}
	if err := p.cfg.Check(); err != nil { // the certificate, too, now
		return err
	}
	if err := systemReachability().checkCertificate(&p.cfg); err != nil {
		return err
	}
	if err := systemReachability().checkLoopback(&p.cfg, p.cfg.Log); err != nil {
		return err
	}
	if err := openJournal(&p.cfg, opt.check, opt.socket); err != nil {
		return err
	}
	if p.snap, err = openSnapshot(opt.restore); err != nil {
		return err
	}
	if p.snap != nil {
		if err := p.snap.configureRestore(&p.cfg, opt.given["c"]); err != nil {
			return err
		}
		if by := p.snap.aheadOf(time.Now()); by > 0 {
			p.cfg.Log.Warn("the snapshot is of a later time than this machine's clock tells: "+
				"if the clock is wrong, revisions of the dead cluster may be given out again", "by", by)
		}
	}
	if p.page, err = listenPage(opt); err != nil {
		return err
	}
	p.dns, err = opt.dns.listen(&p.cfg)
	return err
}

// close closes everything that was opened. The sockets may be closed already.
func (p *prepared) close() {
	if p.snap != nil {
		p.snap.file.Close()
	}
	if p.page != nil {
		p.page.Close()
	}
	if p.dns != nil {
		p.dns.Close()
	}
}

// checkStart returns an error if a node with these options could not start. If a doozerd already listens at its
// address, addresses in use are no error: that node will be restarted.
func checkStart(ctx context.Context, opt *options, log *slog.Logger) error {
	running := doozerdListens(ctx, opt.peer.Addr, opt.tls)
	if running {
		opt.web = ""
		if opt.dns.Addr != "" {
			opt.dns.Addr = "127.0.0.1:0" // so that its other settings are checked
		}
	}
	begun, err := prepareNode(opt, log)
	if err != nil {
		return err
	}
	err = begun.cfg.CheckRestore(ctx)
	begun.close()
	if err != nil {
		return err
	}
	if begun.cfg.Keys != nil {
		begun.cfg.Keys.Remind(log)
	}
	if running {
		return nil
	}
	return cannotListen(opt.peer.Addr)
}

// doozerdListens reports whether a doozerd listens at an address. It looks for the node's health socket first, because
// a connection fails if the certificate does not name the host of -l. That is usual with ":8046".
func doozerdListens(ctx context.Context, addr string, files client.Files) bool {
	if names, _ := listHealthSockets(); isTaken(addr) && len(healthSocketsOf(names, addr)) > 0 {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	c, err := client.Config{Pinned: true, TLS: files}.Dial(ctx, addr)
	if err != nil {
		return false
	}
	defer c.Close()
	_, err = c.Self(ctx)
	return err == nil
}

// checkJournal returns an error if a node could never read the journal in the folder of -recover. doozer-backup may not
// have created it yet: a node waits for that, and missing is true.
func checkJournal(cfg *peer.Config) (missing bool, err error) {
	if cfg.Recover == "" {
		return false, nil
	}
	info, err := os.Stat(cfg.Recover)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return true, nil
	case err != nil:
		return false, fmt.Errorf("-recover: %w", err)
	case !info.IsDir():
		return false, fmt.Errorf("-recover: %s is no folder", cfg.Recover)
	}
	if _, err := os.ReadDir(cfg.Recover); err != nil {
		return false, fmt.Errorf("-recover: %w (doozerd has to run as a user that can read what doozer-backup writes)", err)
	}
	if _, err := journal.ReadID(cfg.Recover); err != nil && !errors.Is(err, journal.ErrNoID) {
		return false, fmt.Errorf("-recover: %w", err)
	}
	return false, nil
}

// openJournal checks the journal of a node that is about to start, or with -check of one that could. socket is the one of
// -journal-socket.
func openJournal(cfg *peer.Config, check bool, socket string) error {
	missing, err := checkJournal(cfg)
	switch {
	case err != nil || !missing || !check:
		return err
	case socket != "":
		return errors.New("-recover: there is no folder " + cfg.Recover + ": doozer-backup run -member -d creates it")
	}
	_, err = findBackup() // which creates the folder
	return err
}

// snapshot is the file from which a cluster starts.
type snapshot struct {
	file *os.File
	*journal.SnapshotReader
}

// openSnapshot opens the file of -restore. It returns nil if there is none.
func openSnapshot(path string) (*snapshot, error) {
	if path == "" {
		return nil, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("-restore: %w", err)
	}
	if info, err := f.Stat(); err == nil && info.IsDir() {
		f.Close()
		return nil, fmt.Errorf("-restore: %s is a folder: doozer-backup restore makes a snapshot of it", path)
	}
	r, err := journal.NewSnapshotReader(f, path)
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("-restore: %w", err)
	}
	return &snapshot{f, r}, nil
}

// configureRestore sets the snapshot as the first tree of a node. The first revision is computed now, not when the
// snapshot was made: the old cluster may have continued after that. The cluster keeps its name, unless another one was
// given.
func (s *snapshot) configureRestore(cfg *peer.Config, nameGiven bool) error {
	rev, err := s.Head.RestoreRev(time.Now())
	if err != nil {
		return fmt.Errorf("-restore: %w", err)
	}
	cfg.Restore = &peer.Restore{Rev: rev, FromID: s.Head.Id, FromRev: s.Head.Rev, Files: s.Files()}
	if !nameGiven {
		cfg.Cluster = s.Head.Cluster
	}
	if err := cfg.Check(); err != nil {
		return fmt.Errorf("-restore: %w", err)
	}
	return nil
}

// aheadOf returns how far the snapshot's time is ahead of a clock, or 0 if the difference is usual between clocks.
func (s *snapshot) aheadOf(now time.Time) time.Duration {
	by := time.Unix(0, s.Head.LastTime).Sub(now)
	if by < time.Minute {
		return 0
	}
	return by.Round(time.Second)
}
