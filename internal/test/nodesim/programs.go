package nodesim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/journaling/child"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/journaling/writer"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto"
)

// nodeConfig returns the present settings of the node on a host.
func (h *host) nodeConfig() peer.Config {
	cfg := h.world.layout.nodeConfig(h.name)
	cfg.Drill = h.drill.Load()
	h.world.addresses.updateConfig(&cfg)
	return cfg
}

// runNode is the service doozerd.
func (h *host) runNode(p *process) error {
	cfg := h.nodeConfig()
	h.useRestore(&cfg)
	return h.runNodeWith(p, cfg)
}

// runNodeWith is runNode of cmd/doozerd, without the page, DNS and the service manager.
func (h *host) runNodeWith(p *process, cfg peer.Config) error {
	cfg.Log = p.log
	cfg.Waiting = func(why proto.Wait) { h.noteWait(p, why.For) }
	cfg.Ready = func(s peer.Started) {
		h.setProblem(p, "")
		h.tree.Store(s.Store)
	}
	if cfg.Recover == "" {
		return peer.Run(p.ctx, cfg)
	}

	program := child.Program{
		Find:    func() (string, error) { return child.ProgramName, nil },
		StandIn: backupProgram{h, p},
	}
	monitor := status.NewMonitor(cfg.Recover)
	h.mu.Lock()
	h.monitor = monitor
	h.mu.Unlock()
	go monitor.Follow(p.ctx)
	cfg.OwnJournal = monitor.State
	cfg.OldFiles = child.NewPastReader(cfg.Recover, program)

	supervisor := child.Start(child.Config{
		Program: program,
		Dir:     cfg.Recover,
		Log:     p.log,
		Monitor: monitor,
		Waits:   func(whom string) { cfg.Waiting(health.ForOthers(whom)) },
	})
	defer supervisor.Stop()
	cfg.Private = supervisor.Listener()
	supervisor.Await(p.ctx)
	return peer.Run(p.ctx, cfg)
}

// runBackup is "doozer-backup run".
func (h *host) runBackup(p *process) error {
	cfg := h.world.layout.writerConfig(false)
	cfg.Log, cfg.Client.DialContext = p.log, p.dial
	return writer.Run(p.ctx, cfg)
}

// backupProgram is doozer-backup as the child of a node. It implements child.StandIn.
type backupProgram struct {
	host *host
	node *process
}

var errKilled = errors.New("signal: killed")

// startChild returns a new process, unless the node has ended.
func (b backupProgram) startChild(program string, writes bool) (*process, error) {
	h := b.host
	h.mu.Lock()
	defer h.mu.Unlock()
	if !b.node.isAlive() {
		return nil, errKilled
	}
	p := h.newProcess(program)
	if writes {
		h.writers = append(h.writers, p)
	}
	return p, nil
}

// Write implements child.StandIn.
func (b backupProgram) Write(node child.Parent) error {
	p, err := b.startChild("journal", true)
	if err != nil {
		return err
	}
	defer p.kill()

	life, end := context.WithCancel(p.life)
	defer end()
	defer context.AfterFunc(node.Life, end)()
	defer context.AfterFunc(b.node.life, end)()

	cfg := b.host.world.layout.writerConfig(true)
	cfg.Log = p.log
	done := make(chan struct{})
	go func() {
		defer close(done)
		writer.RunChild(&link{parent: node, node: b.node, child: p, life: life}, cfg)
	}()
	select {
	case <-done:
		return nil
	case <-p.life.Done():
		return errKilled
	}
}

// Answer implements child.StandIn.
func (b backupProgram) Answer(ctx context.Context, in io.Reader, out io.Writer) error {
	p, err := b.startChild("past", false)
	if err != nil {
		return err
	}
	defer p.kill()
	defer context.AfterFunc(ctx, p.kill)()
	return child.Answer(p.life, in, out)
}

// link is the private link between a node and its writer, in place of a socket pair. It implements
// writer.Link.
type link struct {
	parent      child.Parent
	node, child *process
	life        context.Context
}

func (l *link) Life() context.Context { return l.life }

func (l *link) Tell(state child.State, why string) {
	if l.life.Err() == nil {
		l.parent.Hear(state, why)
	}
}

func (l *link) Dial() (net.Conn, error) {
	if l.life.Err() != nil {
		return nil, child.ErrNodeGone
	}
	mine, theirs, err := l.child.net.Pipe(l.node.net)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", child.ErrNodeGone, err)
	}
	l.parent.Offer(theirs)
	return mine, nil
}
