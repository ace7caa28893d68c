package nodesim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/store"
)

// host is a machine with a disk, and with one service: a node, or the backup. As systemd does, the
// host starts the service again when that fails.
type host struct {
	world *world
	name  rune
	net   *memnet.Host
	disk  *memdisk.Disk

	// Only steps use these.
	saved          memdisk.Image // see saveDisk
	held           []string      // see noteHeldFiles
	interruptAfter time.Duration // see interruptCommand; 0: never
	congestion     congestion
	stoppedAt      time.Time          // of the latest SIGTERM
	holders        []*memdisk.Process // see holdSnapshot

	drill       atomic.Bool                 // its nodes and commands have -drill
	readsFailed atomic.Bool                 // the disk has had read errors
	tree        atomic.Pointer[store.Store] // of the latest node that has served

	mu      sync.Mutex
	enabled bool     // the service is to run
	service *process // the latest one
	writers []*process
	monitor *status.Monitor // of the latest node; nil: it has no journal
	problem string          // what the node waits for, or why the service has ended
	restore *peer.Restore   // for the next node; nil: none
}

// healthyDisk is a disk without faults. Its syncs take time, so that a power cut can fall into one.
var healthyDisk = memdisk.Faults{MinSync: 200 * time.Microsecond, MaxSync: 3 * time.Millisecond}

// restartPause is how long a service that has failed stays down.
const restartPause = 2 * time.Second

// start gives the host power, and starts its service. If that is stopping, it starts afterwards.
func (h *host) start() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.net.PowerOn()
	h.enabled = true
	h.launch()
}

// launch starts the service if it is enabled and does not run. The caller holds h.mu.
func (h *host) launch() {
	if !h.enabled || h.service.isAlive() {
		return
	}
	program, run := "doozerd", h.runNode
	if string(h.name) == backupHost {
		program, run = "backup", h.runBackup
	}

	p := h.newProcess(program)
	h.service = p
	go func() {
		err := run(p)
		p.log.Info("the process ends", "err", err)
		if err != nil {
			h.setProblem(p, "ended: "+err.Error())
		}
		p.kill()
		if err != nil {
			time.Sleep(restartPause)
		}

		h.mu.Lock()
		defer h.mu.Unlock()
		if h.service == p {
			h.launch()
		}
	}()
}

// setProblem notes why the service does not serve, if p still is that service.
func (h *host) setProblem(p *process, why string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p.isAlive() {
		h.problem = why
	}
}

// lastProblem returns why the service did not serve, or "" if it has served since.
func (h *host) lastProblem() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.problem
}

// writerProblem returns what the node knows about a failure of its journal, or "".
func (h *host) writerProblem() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.monitor.ExplainWait("")
}

// isEnabled reports whether the service is to run.
func (h *host) isEnabled() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.enabled
}

// checkNotStopping returns an error while the service shuts down. It still serves for a moment then.
func (h *host) checkNotStopping() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.service.isAlive() && h.service.ctx.Err() != nil {
		return fmt.Errorf("%c is still shutting down", h.name)
	}
	return nil
}

// disable keeps the service from starting again, and returns its latest process.
func (h *host) disable() *process {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.enabled = false
	return h.service
}

// stop sends SIGTERM to the service.
func (h *host) stop() {
	h.stoppedAt = time.Now()
	h.disable().stop()
}

// kill kills the service. The writer of a node lives on until it has saved what it has received.
func (h *host) kill() { h.disable().kill() }

// cutPower ends all processes at once. The disk drops or tears what was not synced.
func (h *host) cutPower() {
	service := h.disable()
	h.net.PowerOff()
	h.disk.CutPower()
	service.kill()
	h.killWriters()
}

// setPaused pauses the service, or lets it continue.
func (h *host) setPaused(paused bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.service.setPaused(paused)
}

// forWriters calls do with each process that writes the journal of a node, or waits to do so.
func (h *host) forWriters(do func(*process)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.writers = slices.DeleteFunc(h.writers, func(p *process) bool { return !p.isAlive() })
	for _, p := range h.writers {
		do(p)
	}
}

func (h *host) killWriters() { h.forWriters((*process).kill) }

func (h *host) setWritersPaused(paused bool) { h.forWriters(func(p *process) { p.setPaused(paused) }) }

// repairDisk ends the faults of the disk. What it has lost stays lost.
func (h *host) repairDisk() {
	h.disk.Unfill()
	for _, p := range h.holders {
		p.Kill()
	}
	h.holders = nil
	h.disk.Intercept(nil)
	h.disk.SetFaults(healthyDisk)
}

// heal ends all faults of the host, and starts its service.
func (h *host) heal() {
	h.repairDisk()
	h.net.SetClock(0)
	h.net.SetDelay(0)
	h.setCongestion(congestion{})
	h.setPaused(false)
	h.setWritersPaused(false)
	h.start()
}

// writeJournalID gives the empty disk a journal with an id. Otherwise the writer draws one.
func (h *host) writeJournalID(id string) error {
	p := h.disk.Start()
	defer p.Kill()
	err := cmp.Or(p.MkdirAll(journalDir, 0o700), fsenv.WriteFile(p, journalDir+"/id", []byte(id+"\n"), 0o600))
	h.disk.Restore(h.disk.Image()) // makes it durable
	return err
}

// readJournalID returns the id of the journal on the disk.
func (h *host) readJournalID() (string, error) {
	p := h.disk.Start()
	defer p.Kill()
	id, err := p.ReadFile(journalDir + "/id")
	return strings.TrimSpace(string(id)), err
}
