//go:build !linux

package testcluster

import (
	"syscall"
	"time"
)

func dieWithParent() *syscall.SysProcAttr { return nil }

// standsStill returns true, because the system does not tell.
func standsStill(int) bool { return true }

func sleep(d time.Duration) { time.Sleep(d) }
