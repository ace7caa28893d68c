package wait

import "sync"

// Mutex is a lock that may be held during I/O. Package synctest counts its waiters as blocked, unlike those of a
// sync.Mutex, so virtual time goes on while its holder waits for the network. The zero value is unlocked.
type Mutex struct {
	mu     sync.Mutex
	free   sync.Cond
	isHeld bool
}

// Lock waits until m is free, and takes it.
func (m *Mutex) Lock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.free.L == nil {
		m.free.L = &m.mu
	}
	for m.isHeld {
		m.free.Wait()
	}
	m.isHeld = true
}

// Unlock frees m.
func (m *Mutex) Unlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.isHeld = false
	m.free.Signal()
}
