//go:build !linux

package main

import (
	"os"
	"syscall"
)

// dieWithParent does nothing: only Linux can do that.
func dieWithParent(*syscall.SysProcAttr) {}

// adoptOrphans does nothing here: init takes processes that lose their parent.
func adoptOrphans(bool) {}

func passedHere() []os.Signal { return nil }

// stopsProcess does nothing: doozer does not handle SIGTSTP here.
func stopsProcess(syscall.Signal) (restore func()) { return func() {} }

const seesStops = false

// roomForExec returns the least that systems other than Linux give: 256 KiB in all.
func roomForExec() execRoom { return execRoom{each: 256 << 10, total: 256 << 10} }
