package nodesim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
)

// problems returns a line for each service that has said why it does not serve.
func (w *world) problems() (lines string) {
	for _, name := range w.layout.servers() {
		if why := w.hosts[name].lastProblem(); why != "" {
			lines += fmt.Sprintf("\n\t%c %s", name, why)
		}
	}
	return lines
}

// awaitEnd waits until a service that was stopped has ended.
func (w *world) awaitEnd(h *host) error {
	p := h.disable()
	if wait.Sleep(p.life, w.patience) {
		return fmt.Errorf("%c still runs after %v; want it to end", h.name, w.patience)
	}
	return nil
}

// expectServing waits until the node on a host acknowledges a durable write.
func (w *world) expectServing(h *host) error {
	err := w.eventually(func() error {
		return w.ask(h, func(ctx context.Context, c *client.Client) error {
			_, err := c.Durable().Set(ctx, "/sim/ping", client.Clobber, nil)
			return err
		})
	})
	if err != nil {
		return fmt.Errorf("%c does not serve after %v: %w%s", h.name, w.patience, err, w.problems())
	}
	return nil
}

// expectNoService checks that the node on a host acknowledges no write.
func (w *world) expectNoService(h *host) error {
	err := w.ask(h, func(ctx context.Context, c *client.Client) error {
		_, err := c.Set(ctx, "/sim/ping", client.Clobber, nil)
		return err
	})
	if err == nil {
		return fmt.Errorf("%c serves; want it to need a majority of the journals", h.name)
	}
	return nil
}

// expectNoStale writes a file at the node on a host. Each other node has to show that write, or give
// no answer. So it finds a second cluster, also one whose writes all wait for the disks.
func (w *world) expectNoStale(h *host) error {
	path := fmt.Sprint("/sim/fresh/", int64(w.now()))
	err := w.askWithin(3*time.Second, h, func(ctx context.Context, c *client.Client) error {
		_, err := c.Durable().Set(ctx, path, client.Clobber, nil)
		return err
	})
	if err != nil {
		return nil // other steps check the progress
	}

	for _, name := range w.layout.withNodes() {
		var rev int64
		err := w.askWithin(300*time.Millisecond, w.hosts[name], func(ctx context.Context, c *client.Client) (err error) {
			_, rev, err = c.Get(ctx, path)
			return err
		})
		if err == nil && rev == client.Missing {
			return fmt.Errorf("two clusters serve: %c lacks a write that %c has acknowledged", name, h.name)
		}
	}
	return nil
}

// expectJournals waits until the journals on some hosts are the ones that count.
func (w *world) expectJournals(hosts string) error {
	var want []string
	for _, name := range hosts {
		id, err := w.hosts[name].readJournalID()
		if err != nil {
			return err
		}
		want = append(want, id)
	}

	return w.administer(func(ctx context.Context, c *client.Client) error {
		groups, _, err := c.Get(ctx, ctl.Journals)
		if err != nil {
			return err
		}
		return checkSoleGroup(string(groups), want)
	})
}

// checkSoleGroup returns an error unless the text of ctl.Journals has one group, of these journals.
func checkSoleGroup(text string, journals []string) error {
	groups, want := ctl.ParseGroups(text), slices.Sorted(slices.Values(journals))
	if len(groups) != 1 || !slices.Equal(slices.Sorted(slices.Values(groups[0])), want) {
		return fmt.Errorf("the journals that count are %q; want one group, %q", text, want)
	}
	return nil
}

// expectWhole waits until all nodes serve, the slots that the operator wants have living members,
// their journals are the ones that count, and all journals and the backup have a new write.
func (w *world) expectWhole() error {
	for _, name := range w.layout.withNodes() {
		if err := w.eventually(w.hosts[name].checkNotStopping); err != nil {
			return err
		}
		if err := w.expectServing(w.hosts[name]); err != nil {
			return err
		}
	}
	rev, err := w.write("/sim/ping", "")
	if err != nil {
		return fmt.Errorf("the operator's client cannot write: %w", err)
	}

	err = w.administer(func(ctx context.Context, c *client.Client) error {
		m, err := readMembership(ctx, c)
		if err != nil {
			return err
		}
		return cmp.Or(w.checkMembers(m), w.checkJournals(m, rev))
	})
	if err != nil {
		return fmt.Errorf("after %v: %w", w.patience, err)
	}
	return nil
}

// checkMembers returns an error unless the slots that the operator wants have nodes that run, and
// there is one group, which has their journals and no others.
func (w *world) checkMembers(m membership) error {
	if len(m.slots) != w.slots {
		return fmt.Errorf("there are %d slots; want %d", len(m.slots), w.slots)
	}
	running := make(map[string]bool)
	for _, name := range w.layout.withJournals() {
		id, err := w.idOf(w.hosts[name])
		if err != nil {
			return err
		}
		running[id] = true
	}

	var journals []string
	for i, id := range m.members {
		if !running[id] || m.entry(id, ctl.Writable) != "true" {
			return fmt.Errorf("%s has %q; want a node that runs and takes writes", m.slots[i], id)
		}
		journals = append(journals, m.entry(id, ctl.Journal))
	}
	return checkSoleGroup(m.files[ctl.Journals].Value, journals)
}

// checkJournals returns an error unless the journals and the backup have a revision on disk.
func (w *world) checkJournals(m membership, rev int64) error {
	for _, name := range w.layout.withJournals() + backupHost {
		h := w.hosts[name]
		s, err := h.readStatus()
		switch {
		case err != nil:
			return fmt.Errorf("the journal on %c has no status: %w", name, err)
		case s.Durable < rev:
			return fmt.Errorf("the journal on %c does not follow: it has revision %d; want %d: %v %s",
				name, s.Durable, rev, s.Errors, cmp.Or(h.lastProblem(), h.writerProblem()))
		}
	}
	for _, id := range m.members {
		report := m.files[ctl.Saved+"/"+m.entry(id, ctl.Journal)].Value
		if ctl.ParseSavedReport(report).Rev < rev {
			return fmt.Errorf("the journal of %s reports %q; want revision %d", m.entry(id, ctl.Addr), report, rev)
		}
	}
	return nil
}

// expectNoGap returns an error if a journal or the backup, which has caught up, lacks changes.
func (h *host) expectNoGap() error {
	return h.withJournal(func(_ journal.Disk, a *journal.Archive) error {
		for _, err := range a.Records(a.First()+1, math.MaxInt64) {
			if errors.As(err, new(*journal.Gap)) {
				return fmt.Errorf("the journal on %c: %w; want no gap", h.name, err)
			}
		}
		return nil
	})
}

// deleteMany writes more files than a small history has changes, and deletes them at one revision.
// The journal on one host is slow to read that. Each journal has to have the revision, and not only
// a snapshot after it.
func (w *world) deleteMany(slow *host) error {
	const dir, txns, perTxn = "/sim/many", 50, 100
	var rev int64
	commit := func(txn *client.Txn) error {
		return w.administer(func(ctx context.Context, c *client.Client) (err error) {
			rev, err = c.Durable().Commit(ctx, txn)
			return err
		})
	}
	for i := range txns {
		txn := new(client.Txn)
		for k := range perTxn { // with long names, since no buffer may hold all deletions
			txn.Set(fmt.Sprintf("%s/%0700d", dir, i*perTxn+k), client.Clobber, nil)
		}
		if err := commit(txn); err != nil {
			return err
		}
	}

	slow.setWritersPaused(true)
	if err := commit(new(client.Txn).DelRange(client.Range{Dir: dir}, client.Clobber)); err != nil {
		return err
	}
	time.Sleep(100 * time.Millisecond)
	slow.setWritersPaused(false)

	if err := w.expectWhole(); err != nil {
		return err
	}
	for _, name := range w.layout.withJournals() {
		if _, err := w.hosts[name].readJournal(rev); err != nil {
			return fmt.Errorf("the journal on %c lacks a large deletion: %w", name, err)
		}
	}
	return nil
}

// readStatus reads the status file of the journal on a host.
func (h *host) readStatus() (*status.Journal, error) {
	p := h.disk.Start()
	defer p.Kill()
	return status.Read(p, journalDir)
}

// quietDir has a file that never changes.
const quietDir = "/sim/quiet"

// expectList lists quietDir at the node on a host. That needs no disk.
func (w *world) expectList(h *host) error {
	return w.ask(h, func(ctx context.Context, c *client.Client) error {
		names := 0
		for _, err := range c.Getdir(ctx, quietDir) {
			if err != nil {
				return fmt.Errorf("%c does not list files that have not changed: %w", h.name, err)
			}
			names++
		}
		if names != 1 {
			return fmt.Errorf("%c lists %d files; want 1", h.name, names)
		}
		return nil
	})
}

// lifetime is the file of setLifetime.
type lifetime struct {
	length  time.Duration
	cluster int64         // the revision of ctl.ID after the write
	asked   time.Duration // when the write was sent
	served  int64         // load.served when it was acknowledged
	starts  int           // the steps since then that may have started nodes
}

const lifetimeFile = "/sim/lifetime"

// setLifetime writes a file with a lifetime.
func (w *world) setLifetime(d time.Duration) error {
	return w.administer(func(ctx context.Context, c *client.Client) error {
		asked := w.now()
		_, err := c.Durable().SetFor(ctx, lifetimeFile, client.Clobber, []byte("x"), d)
		if err != nil {
			return err
		}
		w.lifetime = lifetime{length: d, asked: asked, served: w.load.served.Load()}
		_, w.lifetime.cluster, err = c.Get(ctx, ctl.ID)
		return err
	})
}

// renewLifetime writes the file of setLifetime again. In the fast mode that waits for no disk.
func (w *world) renewLifetime() error {
	return w.administer(func(ctx context.Context, c *client.Client) error {
		w.lifetime.asked = w.now()
		_, err := c.Set(ctx, lifetimeFile, client.Clobber, []byte("y"))
		w.lifetime.served = w.load.served.Load()
		return err
	})
}

// expectExpired waits for the end of the file of setLifetime. That must not come early. It may come
// a sixteenth and some seconds late, counting only the time in which the cluster served. The time
// between two checkpoints can be lost after the write, and at each restart. In the fast mode, a
// lifetime begins again with each recovery.
func (w *world) expectExpired() error {
	l := w.lifetime
	fastest := slices.Max(append([]int64{100}, w.layout.clockRates...)) // a lifetime runs at the rate of a node's clock
	latest := l.length*17/16 + 3*time.Second + time.Duration(1+l.starts)*2*time.Second
	for ; ; time.Sleep(250 * time.Millisecond) {
		served := time.Duration(w.load.served.Load()-l.served) * time.Second
		var rev, cluster int64
		err := w.administer(func(ctx context.Context, c *client.Client) (err error) {
			if _, rev, err = c.Get(ctx, lifetimeFile); err == nil {
				_, cluster, err = c.Get(ctx, ctl.ID)
			}
			return err
		})
		switch lived := w.now() - l.asked; {
		case err != nil:
			return err
		case rev == client.Missing && lived < l.length*100/time.Duration(fastest):
			return fmt.Errorf("a lifetime ended after %v; want %v", lived, l.length)
		case rev == client.Missing:
			return nil
		case w.modes.wasFast() && cluster != l.cluster:
			l.cluster, l.served = cluster, w.load.served.Load()
		case served > latest || lived > latest+10*w.patience:
			return fmt.Errorf("a lifetime has not ended after %v of service; want %v", served, l.length)
		}
	}
}
