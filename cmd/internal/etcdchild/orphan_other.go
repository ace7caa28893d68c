//go:build !linux

package etcdchild

import "syscall"

// dieWithThread returns no attributes. On this system only the end of its input ends an orphan.
func dieWithThread() *syscall.SysProcAttr { return nil }
