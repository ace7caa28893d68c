package main

import (
	"context"
	"log/slog"
	"os"
	"sync"

	"github.com/ha/doozer/cmd/internal/notify"
	"github.com/ha/doozer/cmd/internal/pastfiles"
	"github.com/ha/doozer/peer"
)

// runNode runs the node, its web page, and everything that reports its state.
func runNode(ctx context.Context, opt *options, log *slog.Logger) error {
	health := openHealth(opt.peer.Addr, log)
	defer health.close()
	awaitPorts(ctx, opt, log)
	begun, err := prepareNode(opt, log)
	if err != nil {
		return err
	}
	defer begun.close()
	cfg := begun.cfg
	room, journalHeap := opt.fitMemory(&cfg, opt.shareMemory(memoryLimits(os.DirFS("/"))))
	life, end := context.WithCancelCause(ctx)
	defer end(nil)
	if cfg.Keys != nil {
		go cfg.Keys.Watch(life, log)
	}
	var journal *ownJournal
	if cfg.Recover != "" {
		journal = followOwnJournal(life, cfg.Recover)
		cfg.OwnJournal = journal.state
		cfg.OldFiles = pastfiles.NewReader(cfg.Recover, findBackup, childEnvironment(os.Environ(), journalHeap), children)
	}
	front := openPage(begun, opt, &cfg)
	defer front.close()
	service := newServiceManager(log)
	ns := &nameService{opt.names, opt.tls, cfg.Cluster, log}
	if opt.names != "" {
		cfg.Locate = ns.locateCluster
	}
	cfg.Waiting = func(whom string) {
		whom = journal.explainWait(whom)
		front.waitFor(whom)
		service.sendState(notify.Status("waits for " + whom))
	}
	writer, err := startJournal(opt, journalHeap, journal, log, cfg.Waiting)
	if err != nil {
		return err
	}
	defer writer.stop()
	cfg.Private = writer.private()
	dns := begun.startDNS(ctx)
	defer dns.close()
	var beside sync.WaitGroup
	now := phase{life: life}
	cfg.Ready = func(s peer.Started) {
		life := now.beginNext()
		if err := front.serveNode(s); err != nil {
			end(err)
			return
		}
		health.watchNode(s.Local)
		beside.Go(func() {
			select {
			case <-s.Joined:
			case <-life.Done():
				return
			}
			logServing(log, &cfg, &s, front.url(), room)
			service.reportStatus(life, s.Local)
		})
		if opt.names != "" {
			beside.Go(func() { ns.keepRegistered(life, s) })
		}
		dns.follow(s)
	}
	cfg.GivesUp = func(error) {
		waiting := now.beginNext()
		dns.stopFollowing()
		health.forgetNode()
		front.stopNode()
		beside.Go(func() { service.keepAlive(waiting) })
	}
	beside.Go(func() { service.reportStart(life, cfg.Attach, cfg.Drain) })
	writer.await(life)
	err = peer.Run(life, cfg)
	writer.stop()
	if err == nil && ctx.Err() == nil {
		err = context.Cause(life) // the page could not be served
	}
	end(nil)
	beside.Wait()
	if err == nil {
		log.Info("doozerd ends", "why", context.Cause(ctx))
	}
	return err
}

// logServing logs that clients can use the node, and how. room has the limits of the tree.
func logServing(log *slog.Logger, cfg *peer.Config, s *peer.Started, page string, room []any) {
	log.Info("doozerd serves", append([]any{"addr", s.Addr, "web", page, "cluster", s.Cluster, "node", s.ID, "version", cfg.Version,
		"access", cfg.Secrets.String()}, room...)...)
}

// phase is the time in which a node serves, or looks for its cluster again after it gave that up.
type phase struct {
	life context.Context // of the process: it ends the last phase
	end  context.CancelFunc
}

// beginNext ends the present phase, and returns a context for the next one.
func (p *phase) beginNext() (next context.Context) {
	if p.end != nil {
		p.end()
	}
	next, p.end = context.WithCancel(p.life)
	return next
}
