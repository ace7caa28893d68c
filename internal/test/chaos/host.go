package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/consistency"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/journal"
)

// host runs a node with a journal next to it, as a machine with both services does.
type host struct {
	cluster       *testcluster.Cluster
	index         int                    // of its machine
	addr          atomic.Pointer[string] // differs from that of the machine after a move
	node, journal service
	disk          *disk
	moves         int          // how many times a new host took its place
	heal          func() error // ends the fault that it has, apart from processes that have ended; nil: none
}

// service is all processes of one kind that ran on a host, the latest last.
type service []*testcluster.Process

func (s service) latest() *testcluster.Process { return s[len(s)-1] }

// awaitEnd waits until the latest process has ended. A service manager kills it after a similar
// time.
func (s service) awaitEnd() error {
	if len(s) == 0 {
		return nil
	}
	last := s.latest()
	select {
	case <-last.Ended():
		return nil
	case <-time.After(patience):
		return fmt.Errorf("%w: %s does not end: %s", errViolated, last.Name, last.Stderr.Tail())
	}
}

// hostName returns the name of a host in reports and logs: A, B and so on.
func hostName(host int) string { return string(rune('A' + host)) }

func (h *host) String() string  { return hostName(h.index) }
func (h *host) address() string { return *h.addr.Load() }

func (h *host) machine() *testcluster.Machine { return h.cluster.Machines[h.index] }

// processes returns all processes that ran on the host.
func (h *host) processes() service { return slices.Concat(h.node, h.journal) }

// folder returns the journal's folder.
func (h *host) folder() string { return filepath.Join(h.disk.dir, fmt.Sprintf("journal-%d", h.moves)) }

// addresses returns the addresses of all hosts.
func (c *campaign) addresses() (all []string) {
	for _, h := range c.hosts {
		all = append(all, h.address())
	}
	return all
}

// environment returns the variables of a host's services: the socket between them, and the settings
// that faults change. Another join would wait for hosts with faults, and so delay the next step.
func (c *campaign) environment(h *host) []string {
	return []string{
		"DOOZERD_JOURNAL_SOCKET=" + filepath.Join(h.machine().Dir, "socket"),
		"DOOZERD_DATA_DIR=" + h.folder(),
		"DOOZERD_LISTEN=" + h.address(),
		"DOOZERD_ADVERTISE=" + h.address(),
		"DOOZERD_PEERS=" + strings.Join(c.addresses()[:c.members], ","),
	}
}

// startNode starts a host's node, after the last one has ended.
func (c *campaign) startNode(h *host) error {
	if err := h.node.awaitEnd(); err != nil {
		return err
	}
	m := h.machine()
	m.Env = c.environment(h)
	if err := c.cluster.Start(h.index); err != nil {
		return err
	}
	m.Name = fmt.Sprintf("%v-doozerd-%d", h, len(h.node))
	h.node = append(h.node, m.Process)
	return nil
}

// startJournal starts the writer of a host's journal, after the last one has ended.
func (c *campaign) startJournal(h *host) error {
	if err := h.journal.awaitEnd(); err != nil {
		return err
	}
	m := h.machine()
	m.Env = c.environment(h)
	args := []string{"run", "-node", m.SettingsFile()}
	if c.tree == 0 { // all files of a journal are replaced during the campaign
		args = append(args, "-segment", "1MB", "-snapshot-size", "4MB", "-keep-age", "1s")
	}

	cmd := m.Command(filepath.Join(filepath.Dir(c.bin), "doozer-backup"), args...)
	p, err := testcluster.Start(fmt.Sprintf("%v-doozer-backup-%d", h, len(h.journal)), cmd)
	if err != nil {
		return err
	}
	h.journal = append(h.journal, p)
	return nil
}

// saveLogs writes the log of each process to a folder.
func (h *host) saveLogs(dir string) (err error) {
	for _, p := range h.processes() {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, p.Name+".log"), []byte(p.Stderr.String()), 0o644))
	}
	return err
}

// signal sends a signal to both processes.
func (h *host) signal(sig syscall.Signal) {
	h.node.latest().Signal(sig)
	h.journal.latest().Signal(sig)
}

// changeAddress gives the host an address at which nothing listens.
func (h *host) changeAddress() error {
	addr, err := h.machine().FreeAddr()
	if err != nil {
		return err
	}
	h.addr.Store(&addr)
	return nil
}

// replace gives the host an empty disk, as if it were new.
func (h *host) replace() error {
	old := h.folder()
	h.moves++
	return os.RemoveAll(old)
}

// emptyJournal deletes the files with the data of the journal.
func (h *host) emptyJournal() error {
	files, err := filepath.Glob(filepath.Join(h.folder(), "*"))
	for _, file := range files {
		if kind := filepath.Ext(file); kind == ".seg" || kind == ".snap" {
			err = errors.Join(err, os.RemoveAll(file)) // the journal deletes old ones itself
		}
	}
	return err
}

// swapJournals exchanges the disks of two hosts. Kill their processes first.
func (h *host) swapJournals(other *host) error {
	for _, s := range []service{h.node, h.journal, other.node, other.journal} {
		if err := s.awaitEnd(); err != nil {
			return err
		}
	}
	h.disk, other.disk = other.disk, h.disk
	h.moves, other.moves = other.moves, h.moves
	return nil
}

// savedRev returns the latest revision in the journal.
func (h *host) savedRev() (int64, error) {
	a, err := journal.Read(h.folder())
	if errors.Is(err, journal.ErrNotJournal) || errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return a.Latest()
}

// memoryRev returns the latest revision that the node has, or 0 if it does not answer at once.
func (h *host) memoryRev(ctx context.Context) (rev int64) {
	_ = h.ask(ctx, 200*time.Millisecond, func(ctx context.Context, one *client.Client) (err error) {
		rev, err = one.Rev(ctx, client.Local())
		return err
	})
	return rev
}

// maxOpenFiles is more than a node needs for the clients of a campaign.
const maxOpenFiles = 200

// findProblems returns what is wrong with the processes: each should run, and none may have
// crashed.
func (c *campaign) findProblems() (wrong consistency.Problems) {
	for _, h := range c.hosts {
		for _, p := range (service{h.node.latest(), h.journal.latest()}) {
			if !p.Alive() {
				wrong.Add("%s ended by itself: %v: %s", p.Name, p.Cmd.ProcessState, p.Stderr.Tail())
			}
			open, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.Cmd.Process.Pid)) // only Linux has it
			if len(open) > maxOpenFiles {
				wrong.Add("%s has %d open files", p.Name, len(open))
			}
		}
		for _, p := range h.processes() {
			if err := p.Crashed(); err != nil {
				wrong.Add("%v", err)
			}
		}
	}
	return wrong
}
