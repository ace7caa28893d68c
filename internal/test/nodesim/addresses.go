package nodesim

import (
	"fmt"
	"sync"

	"github.com/ha/doozer/peer"
)

// addresses knows the hosts that have moved. Clients find these at once, as by a name in DNS. A node
// has the addresses that were right when it started.
type addresses struct {
	mu    sync.Mutex
	moves int
	now   map[string]string // by the first address
}

// current returns the address that has replaced one of addrOf, or that one.
func (a *addresses) current(first string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if addr, moved := a.now[first]; moved {
		return addr
	}
	return first
}

// assignIP gives a host an IP address that none has had.
func (a *addresses) assignIP(name rune) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.moves++
	ip := fmt.Sprint("10.0.1.", a.moves)
	a.now[addrOf(name)] = ip + nodePort
	return ip
}

// updateConfig puts the current addresses into the settings of a node.
func (a *addresses) updateConfig(cfg *peer.Config) {
	cfg.Addr = a.current(cfg.Addr)
	for i, seed := range cfg.Attach {
		cfg.Attach[i] = a.current(seed)
	}
}

// moveHost cuts the power of a host, and gives it a new address. Nothing answers at the old one.
func (w *world) moveHost(h *host) {
	h.cutPower()
	h.mu.Lock()
	h.net = w.net.AddHost(w.addresses.assignIP(h.name))
	h.mu.Unlock()
	w.placeHosts()
}
