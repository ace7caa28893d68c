package proto

import (
	"fmt"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// alarm is a timer that the poller itself waits for, a timerfd. A timer of the runtime would wake a
// second thread when it fires, and a third one when it is set while the poller sleeps.
type alarm struct {
	fd   int
	ring func() // called when the timer fires; nil if there is no alarm
	due  bool   // epoll has reported the timer; used only by Run
}

// alarmNumber identifies the alarm's timer in epoll events. It is negative, unlike the numbers of
// connections.
const alarmNumber = -2

// serveBetween is how many connections are served before the poller checks the alarm again. With
// many requests on each, that may take some milliseconds.
const serveBetween = 16

// ringIfDue calls ring if the alarm fired since the last call.
func (a *alarm) ringIfDue() {
	a.due = false
	if a.ring == nil {
		return
	}
	var times [8]byte // receives the number of expirations; the read fails if there were none
	if n, _, _ := syscall.RawSyscall(unix.SYS_READ, uintptr(a.fd), uintptr(unsafe.Pointer(&times[0])),
		uintptr(len(times))); n == uintptr(len(times)) {
		a.ring()
	}
}

// Ring makes the poller's goroutine call ring whenever the alarm fires. Call it once, before Run.
// It returns an error if the system has no such timer.
func (p *Poller) Ring(ring func()) error {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return fmt.Errorf("alarm: %w", err)
	}
	if err := unix.EpollCtl(p.epfd, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{
		Events: unix.EPOLLIN | unix.EPOLLET,
		Fd:     alarmNumber,
	}); err != nil {
		unix.Close(fd)
		return fmt.Errorf("alarm: %w", err)
	}
	p.alarm = alarm{fd: fd, ring: ring}
	return nil
}

// Alarm sets the next alarm to d from now, and replaces the previous one. Any goroutine may call
// it. After Close it does nothing.
func (p *Poller) Alarm(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return // Run may have closed the descriptors
	}
	at := unix.ItimerSpec{Value: unix.NsecToTimespec(max(1, d.Nanoseconds()))} // 0 would disarm the timer
	if err := unix.TimerfdSettime(p.alarm.fd, 0, &at, nil); err != nil {
		panic("proto: the alarm cannot be set: " + err.Error()) // the descriptor is ours, and the time is valid
	}
}
