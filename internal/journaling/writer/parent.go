package writer

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/journaling/child"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
)

// doozerd -data-dir starts the writer as a child, which writes the journal for as long as the node
// lives. Then the child writes the changes that have arrived, and ends. A separately started writer
// takes precedence over the child: see journal.Turn.

// Link is a child's end of the link to its node. Outside of simulations it is a *child.Link, which
// describes the methods.
type Link interface {
	Life() context.Context
	Tell(state child.State, why string)
	Dial() (net.Conn, error)
}

// parent is the connection of this writer to the node that has started it.
type parent struct {
	link Link
	turn *journal.Turn // the child's right to write the journal, while it has that right
}

// These are the intervals at which a child polls.
const (
	lockPollInterval = 20 * time.Millisecond // between two attempts to lock the journal
	// standByCheck replaces lockPollInterval while a separately started writer has the journal, which can
	// last for years.
	standByCheck = 200 * time.Millisecond
	turnCheck    = time.Second // between two checks whether another writer wants the journal
)

// RunChild writes the journal of the node that has started this process, until that node has ended.
// cfg.Member must be set. RunChild reports errors to the node, and tries again.
func RunChild(link Link, cfg Config) {
	cfg.parent = &parent{link: link}
	told, pause := "", backoff(0)
	for link.Life().Err() == nil {
		err := runTailer(link.Life(), &cfg)
		if cfg.failure = err; err == nil || link.Life().Err() != nil {
			pause = 0
			continue
		}
		link.Tell(child.Fails, err.Error())
		if text := err.Error(); text != told {
			told = text
			cfg.Log.Error("cannot write the journal; trying again", "err", err)
		}
		pause.double()
		wait.Sleep(link.Life(), time.Duration(pause))
	}
}

// takeTurn waits until this child process has the exclusive right to write the journal in dir. The right
// lasts until release is called. takeTurn returns an error if the node ends first.
func (p *parent) takeTurn(ctx context.Context, d journal.Disk, dir string) (release func() error, err error) {
	for {
		pause := lockPollInterval
		switch p.turn, err = d.TakeTurn(dir); {
		case errors.Is(err, journal.ErrReserved):
			pause = standByCheck
			p.link.Tell(child.StandBy, err.Error())
		case errors.Is(err, journal.ErrOtherTurn):
			p.link.Tell(child.Follows, err.Error())
		case err != nil:
			return nil, err
		default:
			return p.turn.End, nil
		}
		if !wait.Sleep(ctx, pause) {
			return nil, ctx.Err()
		}
	}
}

// dial connects to the node.
func (p *parent) dial(ctx context.Context, cfg client.Config) (*client.Client, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.link.Life(), cancel)()
	cl, err := dialThrough(ctx, cfg, p.link.Dial)
	if err != nil && p.link.Life().Err() != nil {
		err = child.ErrNodeGone
	}
	return cl, err
}

// followNode follows the node until the node has ended, and all received changes are on disk. It returns
// earlier if another writer wants the journal, which then gets the remaining changes from the node. It
// also returns if the disk fails after the node has ended.
func (p *parent) followNode(m *member) error {
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()

	watching.Go(func() {
		for awaitTick(ctx, turnCheck) {
			if p.turn.IsOver() {
				m.log.Info("another process takes over the journal", "dir", m.dir)
				cancel()
			}
		}
	})
	watching.Go(func() {
		for ended := p.link.Life().Done(); ctx.Err() == nil; {
			p.tellDisk(m.state)
			if ended == nil && m.state.failure(status.Disk) != "" {
				cancel()
			}
			select {
			case <-m.state.disk:
			case <-ended:
				ended = nil
			case <-ctx.Done():
			}
		}
	})
	return m.followNodes(ctx, ctx)
}

// tellDisk tells the node whether the journal can be written.
func (p *parent) tellDisk(s *state) {
	if why := s.failure(status.Disk); why != "" {
		p.link.Tell(child.Fails, why)
	} else {
		p.link.Tell(child.Writes, "")
	}
}
