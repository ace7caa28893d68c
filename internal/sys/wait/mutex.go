package wait

import "sync"

// Mutex is a sync.Mutex that may be held while time passes, as during a write to a disk. The time
// of package testing/synctest stands still while a goroutine waits for a sync.Mutex, and goes on
// while it waits for this one. The zero Mutex is unlocked.
type Mutex struct {
	once sync.Once
	held chan struct{} // cap 1: has an element while the Mutex is locked
}

// Lock waits until m is unlocked, and locks it.
func (m *Mutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock unlocks m, which must be locked.
func (m *Mutex) Unlock() { <-m.held }
