package etcdchild

import "syscall"

// dieWithThread makes the kernel kill a child when the thread that starts it ends. A child that
// hangs does not see the end of its input, and would keep the port from the node's next child.
func dieWithThread() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
