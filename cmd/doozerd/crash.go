package main

import (
	"os"

	"golang.org/x/sys/unix"

	"github.com/ha/doozer/cmd/internal/logqueue"
	"github.com/ha/doozer/peer"
)

// crashReporter returns the peer.Config.OnCrash that makes the report the end of the node's output. It
// returns nil without a queue.
func crashReporter(queue *logqueue.Queue) func(*peer.Crash) {
	if queue == nil {
		return nil
	}
	return func(c *peer.Crash) {
		queue.End(c.Log)
		discardStderr()
	}
}

// discardStderr points standard error to /dev/null. Go's report of a panic would otherwise follow the
// node's last line, and with a blocked log the process would never exit.
func discardStderr() {
	null, err := unix.Open(os.DevNull, unix.O_WRONLY, 0)
	if err != nil || unix.Dup2(null, unix.Stderr) != nil {
		unix.Close(unix.Stderr) // Writes then fail at once.
	}
}
