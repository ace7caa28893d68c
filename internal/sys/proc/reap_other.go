//go:build !linux

package proc

import "syscall"

// startReaper does nothing: inherited children matter in containers, where a program is process 1,
// and those need Linux.
func (c *Children) startReaper() {}

// StoppedBy always returns 0 on these systems, where the query would also consume the child's exit
// status.
func StoppedBy(int) syscall.Signal { return 0 }
