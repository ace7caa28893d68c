package freeaddr

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"
)

// reserve reserves an address until release is called, or this process ends. It returns an error if
// a program listens there, or if another call of reserve on this machine has reserved it.
//
// The reservation is a socket that is bound and does not listen, so connections are refused. The
// bind fails if any other socket has the address. From then on the socket shares the address with
// those that allow that by SO_REUSEADDR, as servers do.
func reserve(addr string) (release func(), err error) {
	resolved, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return nil, err
	}

	family, sockaddr := socketAddr(resolved.AddrPort())
	fd, err := syscall.Socket(family, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("reserving %s: %w", addr, os.NewSyscallError("socket", err))
	}
	if err = os.NewSyscallError("bind", syscall.Bind(fd, sockaddr)); err == nil {
		err = os.NewSyscallError("setsockopt", syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1))
	}
	if err != nil {
		_ = syscall.Close(fd)
		return nil, fmt.Errorf("reserving %s: %w", addr, err)
	}
	return func() { _ = syscall.Close(fd) }, nil
}

func socketAddr(a netip.AddrPort) (family int, sockaddr syscall.Sockaddr) {
	if ip := a.Addr().Unmap(); ip.Is4() {
		return syscall.AF_INET, &syscall.SockaddrInet4{Port: int(a.Port()), Addr: ip.As4()}
	}
	return syscall.AF_INET6, &syscall.SockaddrInet6{Port: int(a.Port()), Addr: a.Addr().As16()}
}
