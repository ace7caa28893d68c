package nodesim

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/journal"
)

// setClock sets the wall clock of a host. The times of changes are checked only as long as the
// clock of at most one node was wrong at a time, and that node was not the only member.
func (w *world) setClock(h *host, ahead time.Duration) {
	h.net.SetClock(ahead)
	wrong := 0
	for _, name := range w.layout.withNodes() {
		if w.hosts[name].net.Clock() != 0 {
			wrong++
		}
	}
	w.timesSpoiled = w.timesSpoiled || wrong > 1 || wrong > 0 && w.slots < 2
}

const stampFile = "/sim/stamp"

// stampMargin is the error of the cluster's time at a node with a wrong clock: a round trip.
const stampMargin = 50 * time.Millisecond

// expectStamp writes a file at the node on a host, and checks the time of that change and of all
// files below /ctl that the nodes have written.
func (w *world) expectStamp(h *host) error {
	return w.ask(h, func(ctx context.Context, c *client.Client) error {
		asked := time.Now()
		if _, err := c.Set(ctx, stampFile, client.Clobber, nil); err != nil {
			return err
		}
		for glob, earliest := range map[string]time.Time{stampFile: asked, "/ctl/**": w.began} {
			for f, err := range c.Walk(ctx, glob) {
				if err != nil {
					return err
				}
				at, _ := f.Origin()
				if f.Path != stampFile && (at.IsZero() || w.timesSpoiled) {
					continue
				}
				if at.Before(earliest.Add(-stampMargin)) || time.Until(at) > stampMargin {
					return fmt.Errorf("at %c, %s has the wrong time %v; it is %v", h.name, f.Path, at, time.Now().UTC())
				}
			}
		}
		if h.net.Clock() != 0 && !strings.Contains(w.log.String(), "clock skew: this machine differs") {
			return fmt.Errorf("the log does not say that the clock of %c is wrong", h.name)
		}
		return expectClockInStatus(ctx, c, h.net.Clock())
	})
}

// expectClockInStatus checks that a node knows how far its clock is ahead.
func expectClockInStatus(ctx context.Context, c *client.Client, ahead time.Duration) error {
	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	said := time.Duration(st.ClockAheadMS) * time.Millisecond
	if (said-ahead).Abs() > stampMargin || time.Until(st.Time).Abs() > stampMargin {
		return fmt.Errorf("the status has the time %v, and a clock that is ahead by %v; want %v and %v",
			st.Time, said, time.Now().UTC(), ahead)
	}
	return nil
}

// expectSameRevisions asks for the revision at the time of each mark. All nodes, all journals and
// the backup have to give the same answer.
func (w *world) expectSameRevisions() error {
	for _, m := range w.marks {
		want, err := w.hosts[rune(backupHost[0])].revInJournal(m.at)
		if err != nil || want < m.rev {
			return fmt.Errorf("the backup has revision %d and %v for the mark of %d", want, err, m.rev)
		}
		for _, name := range w.layout.withJournals() {
			h := w.hosts[name]
			onDisk, err := h.revInJournal(m.at)
			if err != nil {
				return err
			}
			var answer int64
			err = w.ask(h, func(ctx context.Context, c *client.Client) (err error) {
				answer, err = c.RevAt(ctx, m.at)
				return err
			})
			if err != nil || answer != want || onDisk != want {
				return fmt.Errorf("for the time of a mark, %c says %d and %v, its journal %d, and the backup %d",
					name, answer, err, onDisk, want)
			}
		}
	}
	return nil
}

// revInJournal returns the revision at a time from the journal on a host.
func (h *host) revInJournal(at time.Time) (int64, error) {
	p := h.disk.Start()
	defer p.Kill()
	archive, err := journal.DiskOf(fsenv.With(context.Background(), p)).Read(journalDir)
	if err != nil {
		return 0, err
	}
	return archive.RevAt(at, nil)
}
