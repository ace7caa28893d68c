package proc

import (
	"os/exec"
	"sync"
)

// Children are the child processes of this one. It starts some with Start. It inherits others:
// those of a shell that replaced itself by this program, and, as process 1 of a container, every
// process that loses its parent. On Linux, a reaper waits for the inherited ones, which would otherwise
// stay as zombies.
//
// A nil Children starts processes, and reaps none.
type Children struct {
	mu      sync.Mutex
	started map[int]bool  // pids that Wait waits for
	changed chan struct{} // signals that Wait has reaped a child
}

// Reap starts the reaper, which runs until this process ends. All packages must start their processes
// through the returned Children, since the reaper takes the exit status of all others.
func Reap() *Children {
	c := &Children{started: map[int]bool{}, changed: make(chan struct{}, 1)}
	c.startReaper()
	return c
}

// Start is cmd.Start, for a command that the caller will pass to Wait.
func (c *Children) Start(cmd *exec.Cmd) error {
	if c == nil {
		return cmd.Start()
	}
	c.mu.Lock() // the reaper must not see a child that is not in started yet
	defer c.mu.Unlock()
	err := cmd.Start()
	if err == nil {
		c.started[cmd.Process.Pid] = true
	}
	return err
}

// Wait calls cmd.Wait for a command from Start, and then wakes the reaper to look for other dead
// children.
func (c *Children) Wait(cmd *exec.Cmd) error {
	err := cmd.Wait()
	if c == nil {
		return err
	}
	c.mu.Lock()
	delete(c.started, cmd.Process.Pid)
	c.mu.Unlock()
	select {
	case c.changed <- struct{}{}:
	default: // a wake-up for the reaper is already pending
	}
	return err
}
