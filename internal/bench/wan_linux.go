package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// devices are the namespaces and TUN devices of the sites. The namespaces have no names: only
// descriptors and the nodes keep them, and the nodes die with this process. So the kernel removes
// them however this process ends.
type devices struct {
	spaces   []*os.File
	tuns     []int
	closing  atomic.Bool
	carrying sync.WaitGroup
}

const (
	ownNamespace = "/proc/thread-self/ns/net"
	tunName      = "wan0"
)

// open creates the sites, and carries their packets until close. After an error nothing is open.
func (w *wan) open() error {
	for site := range w.sites() {
		enter := func() error { return unix.Unshare(unix.CLONE_NEWNET) }
		if err := inNamespace(enter, func() error { return w.setUpSite(site) }); err != nil {
			w.close()
			return fmt.Errorf("a site is a network namespace, which needs root and /dev/net/tun: %w", err)
		}
	}
	w.carrying.Go(w.carryPackets)
	return nil
}

// inNamespace calls f on a thread that enter has moved to another namespace. The thread returns
// afterwards, and so lives on: the kernel kills a node when the thread that started it ends.
func inNamespace(enter, f func() error) error {
	runtime.LockOSThread()
	home, err := os.Open(ownNamespace)
	if err == nil {
		defer home.Close()
		err = enter()
	}
	if err == nil {
		err = f()
		if err := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("leaving a namespace: %w", err) // no other goroutine may get this thread
		}
	}
	runtime.UnlockOSThread()
	return err
}

// inside calls f at a site. The sockets and processes that its goroutine creates are there, too.
func (w *wan) inside(site int, f func() error) error {
	return inNamespace(func() error { return unix.Setns(int(w.spaces[site].Fd()), unix.CLONE_NEWNET) }, f)
}

// enterCommand returns a command that runs its further arguments at a site.
func (w *wan) enterCommand(site int) []string {
	return []string{"nsenter", fmt.Sprintf("--net=/proc/%d/fd/%d", os.Getpid(), w.spaces[site].Fd())}
}

// setUpSite makes the new namespace of this thread a site.
func (w *wan) setUpSite(site int) error {
	space, err := os.Open(ownNamespace)
	if err != nil {
		return err
	}
	w.spaces = append(w.spaces, space)

	// Kernels have different defaults, and each allows this one in a namespace.
	if err := os.WriteFile("/proc/sys/net/ipv4/tcp_congestion_control", []byte("reno"), 0); err != nil {
		return err
	}
	tun, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	w.tuns = append(w.tuns, tun)
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket)

	flags := func(f uint16) func(*unix.Ifreq) { return func(r *unix.Ifreq) { r.SetUint16(f) } }
	address := func(a string) func(*unix.Ifreq) {
		return func(r *unix.Ifreq) { _ = r.SetInet4Addr(net.ParseIP(a).To4()) } // it has four bytes
	}
	return errors.Join(
		configureDevice(tun, tunName, unix.TUNSETIFF, flags(unix.IFF_TUN|unix.IFF_NO_PI)),
		configureDevice(socket, tunName, unix.SIOCSIFADDR, address(hostOf(site))),
		configureDevice(socket, tunName, unix.SIOCSIFNETMASK, address("255.255.255.0")),
		configureDevice(socket, tunName, unix.SIOCSIFTXQLEN, func(r *unix.Ifreq) { r.SetUint32(linkPackets) }),
		configureDevice(socket, tunName, unix.SIOCSIFFLAGS, flags(unix.IFF_UP)),
		configureDevice(socket, "lo", unix.SIOCSIFFLAGS, flags(unix.IFF_UP)))
}

// configureDevice sends a request for a network device to the kernel.
func configureDevice(fd int, device string, request uint, fill func(*unix.Ifreq)) error {
	r, err := unix.NewIfreq(device)
	if err == nil {
		fill(r)
		err = unix.IoctlIfreq(fd, request, r)
	}
	if err != nil {
		return fmt.Errorf("ioctl %#x of %s: %w", request, device, err)
	}
	return nil
}

// carryPackets moves packets between the devices and the links. It waits in the kernel, because
// Go's timers can be a millisecond late.
func (w *wan) carryPackets() {
	var polls []unix.PollFd
	for _, tun := range w.tuns {
		polls = append(polls, unix.PollFd{Fd: int32(tun), Events: unix.POLLIN})
	}

	deliver := func(to int, data []byte) { _, _ = unix.Write(w.tuns[to], data) } // TCP repeats a lost one
	for buf := make([]byte, 2048); !w.closing.Load(); {
		timeout := unix.NsecToTimespec(int64(max(time.Until(w.deliverDue(time.Now(), deliver)), 0)))
		if _, err := unix.Ppoll(polls, &timeout, nil); err != nil {
			continue // a signal has arrived
		}
		for from, p := range polls {
			for p.Revents != 0 {
				size, err := unix.Read(int(p.Fd), buf)
				if err != nil {
					break // the device has no more
				}
				w.accept(from, buf[:size], time.Now())
			}
		}
	}
}

// close removes the sites.
func (w *wan) close() {
	w.closing.Store(true)
	w.carrying.Wait()
	for _, tun := range w.tuns {
		unix.Close(tun)
	}
	for _, space := range w.spaces {
		space.Close()
	}
}
