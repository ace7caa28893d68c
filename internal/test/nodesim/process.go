package nodesim

import (
	"context"
	"fmt"
	"log/slog"
	"net"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/internal/test/kit/memnet"
)

// process is a program on a host. It reaches other programs only through net and disk. So when
// these are taken away, the program has ended for all others, although its goroutines still run.
type process struct {
	net       *memnet.Process
	disk      *memdisk.Process
	log       *slog.Logger
	addresses *addresses

	ctx  context.Context // has net and disk, and ends with SIGTERM
	stop context.CancelFunc
	life context.Context // has them, too, and ends with the process
	end  context.CancelFunc
}

// newProcess starts a process on a host. The caller holds h.mu.
func (h *host) newProcess(program string) *process {
	p := &process{net: h.net.Start(), disk: h.disk.Start(), addresses: &h.world.addresses}
	p.life, p.end = context.WithCancel(fsenv.With(netenv.With(context.Background(), p.net), p.disk))
	p.ctx, p.stop = context.WithCancel(p.life)
	p.log = h.world.log.of(fmt.Sprintf("%c/%s", h.name, program), p.life)
	return p
}

// isAlive reports whether the process has not ended. p may be nil, as for kill and setPaused.
func (p *process) isAlive() bool { return p != nil && p.life.Err() == nil }

// kill ends the process at once, and releases its connections, files and locks.
func (p *process) kill() {
	if p != nil {
		p.disk.Kill()
		p.net.Kill()
		p.end()
	}
}

// setPaused lets all input and output of the process wait, or continue.
func (p *process) setPaused(paused bool) {
	if !p.isAlive() {
		return
	}
	p.net.SetPaused(paused)
	if paused {
		p.disk.Pause()
	} else {
		p.disk.Resume()
	}
}

// dial is the DialContext for the clients of a process.
func (p *process) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	return p.net.Dial(ctx, p.addresses.current(addr))
}
