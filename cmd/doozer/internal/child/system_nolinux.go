//go:build !linux

package child

import (
	"os"
	"syscall"
)

// dieWithParent does nothing here. On Linux it makes the kernel kill a command when doozer dies.
func dieWithParent(*syscall.SysProcAttr) {}

// adoptOrphans does nothing here: init takes processes that lose their parent.
func adoptOrphans(bool) {}

func passedHere() []os.Signal { return nil }

// stopsProcess does nothing: doozer does not handle SIGTSTP here.
func stopsProcess(syscall.Signal) (restore func()) { return func() {} }

const seesStops = false

// RoomForExec returns a conservative limit for systems other than Linux: 256 KiB in total.
func RoomForExec() ExecRoom { return ExecRoom{Each: 256 << 10, Total: 256 << 10} }
