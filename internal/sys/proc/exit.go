// Package proc handles how a program treats other processes: it ends by the signal
// that asked it to end, and it reaps children that it did not start.
package proc

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// Interrupted is the cause of a context that a signal ended.
type Interrupted struct{ Signal os.Signal }

func (i Interrupted) Error() string { return i.Signal.String() + " signal received" }

// NotifyContext is signal.NotifyContext with an Interrupted as the cause. It handles the first
// signal only: a second one ends the program at once.
func NotifyContext(parent context.Context, sigs ...os.Signal) (ctx context.Context, stop func()) {
	ctx, end := context.WithCancelCause(parent)
	received := make(chan os.Signal, 1)
	signal.Notify(received, sigs...)
	go func() {
		defer signal.Stop(received)
		select {
		case sig := <-received:
			end(Interrupted{sig})
		case <-ctx.Done():
		}
	}()
	return ctx, func() { end(context.Canceled) }
}

// OutliveSignal returns a context that ends some time after ctx, for work that a signal must not
// cut short at once.
func OutliveSignal(ctx context.Context, by time.Duration) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() { time.AfterFunc(by, cancel) })
	return longer, cancel
}

// deliveryTime is how long a signal that a process sends to itself may take to arrive at one of its
// threads.
const deliveryTime = time.Second

// Exit ends the program by a signal, after it has cleaned up, as if it had never handled that
// signal. So a shell stops its script after Ctrl-C, and systemd sees a clean end after SIGTERM.
// Without a signal (nil), or with one that cannot end this process, Exit is os.Exit.
func Exit(status int, by os.Signal) {
	if sig, ok := by.(syscall.Signal); ok && endsBy(sig) {
		signal.Reset(sig)
		self, err := os.FindProcess(os.Getpid())
		if err == nil && self.Signal(sig) == nil { // Signal fails on systems without such signals
			time.Sleep(deliveryTime)
		}
	}
	os.Exit(status)
}

// endsBy reports whether a signal can end this process without a stack trace. The kernel protects
// process 1 of a container from its own signals.
func endsBy(sig syscall.Signal) bool {
	switch sig {
	case syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM:
		return os.Getpid() != 1 && !signal.Ignored(sig)
	}
	return false
}

// Status returns the exit status by which a shell reports the end by a signal: 128 plus the
// signal's number.
func Status(by os.Signal) int {
	sig, _ := by.(syscall.Signal)
	return 128 + int(sig)
}
