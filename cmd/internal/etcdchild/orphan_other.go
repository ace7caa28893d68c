//go:build !linux

package etcdchild

import "syscall"

// dieWithThread returns no attributes. On this system an orphaned child exits only when it sees the end
// of its standard input.
func dieWithThread() *syscall.SysProcAttr { return nil }
