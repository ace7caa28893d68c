//go:build !linux

package proc

import "syscall"

// startReaper does nothing: inherited children matter in containers, where a program is process 1,
// and those need Linux.
func (c *Children) startReaper() {}

// StoppedBy cannot ask here, and returns 0: the question would also consume the child's end.
func StoppedBy(int) syscall.Signal { return 0 }
