package main

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/ha/doozer/cmd/internal/version"
	"github.com/ha/doozer/internal/dnsserver"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer"
)

// prepared has everything that is opened before the node starts.
type prepared struct {
	cfg  peer.Config
	snap *os.File          // the snapshot of -restore, or nil
	head *journal.Head     // the head of snap
	page net.Listener      // nil if the web UI is off
	dns  *dnsserver.Server // nil without -dns
}

// prepareNode opens the files and addresses in the options. Both a real start and -check call it, so
// they find the same errors.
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
	if err := p.cfg.Check(); err != nil { // check again, now that the certificate is loaded
		return err
	}

	system := opt.reachabilityAtStart()
	if err := system.checkCertificate(&p.cfg); err != nil {
		return err
	}
	if err := system.checkLoopback(&p.cfg, p.cfg.Log); err != nil {
		return err
	}

	if err := openJournal(&p.cfg); err != nil {
		return err
	}
	if opt.restore != "" {
		if err := p.openSnapshot(opt); err != nil {
			return fmt.Errorf("-restore: %w", err)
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
		p.snap.Close()
	}
	if p.page != nil {
		p.page.Close()
	}
	if p.dns != nil {
		p.dns.Close()
	}
}

// openJournal returns an error if a node could never read the journal in its data directory. A missing
// directory is not an error: the node waits until doozer-backup creates it.
func openJournal(cfg *peer.Config) error {
	if cfg.Recover == "" {
		return nil
	}
	switch info, err := os.Stat(cfg.Recover); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("-data-dir: %w", err)
	case !info.IsDir():
		return fmt.Errorf("-data-dir: %s is not a directory", cfg.Recover)
	}

	if _, err := os.ReadDir(cfg.Recover); err != nil {
		return fmt.Errorf("-data-dir: %w (doozerd has to run as a user that can read what doozer-backup writes)", err)
	}
	switch _, err := journal.ReadID(cfg.Recover); {
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("-data-dir: %w (%s): give the files to the node's user with chown -R",
			err, status.DescribeOwners(fsenv.OS{}, cfg.Recover))
	case err != nil && !errors.Is(err, journal.ErrNoID):
		return fmt.Errorf("-data-dir: %w", err)
	}
	return nil
}

// openSnapshot sets the file of -restore as the first tree of the node. The first revision is
// computed now, not when the snapshot was made: the old cluster may have continued after that. The
// cluster keeps its name, unless another one was given.
func (p *prepared) openSnapshot(opt *options) (err error) {
	if p.snap = opt.snapshot; p.snap == nil {
		if p.snap, err = os.Open(opt.restore); err != nil {
			return err
		}
	}
	if info, err := p.snap.Stat(); err == nil && info.IsDir() {
		return fmt.Errorf("%s is a directory: use -restore-journal, or make a snapshot of it with doozer-backup restore", opt.restore)
	}
	s, err := journal.NewSnapshotReader(p.snap, opt.restore)
	if err != nil {
		return err
	}
	p.head = s.Head
	p.cfg.Restore = &peer.Restore{FromID: s.Head.Id, FromRev: s.Head.Rev, Files: s.Files()}
	if s.Head.ChangeTime() != 0 {
		p.cfg.Restore.FromTime = time.Unix(0, s.Head.ChangeTime())
	}
	if opt.restored != nil {
		p.cfg.Restore.Files = opt.restored.count(s)
		p.cfg.Restore.Unstarted = !opt.restoreAlone
	}
	if !opt.given["cluster-name"] {
		p.cfg.Cluster = s.Head.Cluster
	}
	return p.chooseRestoreRev(opt)
}
