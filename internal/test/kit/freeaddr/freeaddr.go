// Package freeaddr finds addresses of this machine for programs that have to know them in advance,
// or that start again at the same address. Other programs should listen at port 0.
package freeaddr

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
)

// Reserve returns an address for each host, at which no program listens. All have the same port, so
// each host needs an IP address of its own. On Linux, no other call returns these addresses while
// this process runs, also not in another process: so a program can listen there later, end, and
// start again. The port is below those that systems assign by themselves.
func Reserve(hosts ...string) (addrs []string, err error) { return reservePorts(hosts, 0) }

// ReserveRange is like Reserve, for n consecutive ports of one host.
func ReserveRange(host string, n int) (addrs []string, err error) {
	return reservePorts(slices.Repeat([]string{host}, n), 1)
}

// reservePorts reserves an address for each host. Each port is step above the one before.
func reservePorts(hosts []string, step int) (addrs []string, err error) {
	for range 100 {
		if addrs, err = reserveAll(hosts, 10_000+rand.IntN(20_000), step); err == nil {
			return addrs, nil
		}
	}
	return nil, fmt.Errorf("no port is free: %w", err)
}

// reserveAll reserves a port of each host, or none.
func reserveAll(hosts []string, port, step int) (addrs []string, err error) {
	for i, host := range hosts {
		addr := net.JoinHostPort(host, fmt.Sprint(port+i*step))
		release, err := reserve(addr)
		if err != nil {
			return nil, err
		}
		defer func() {
			if len(addrs) < len(hosts) {
				release()
			}
		}()
		addrs = append(addrs, addr)
	}
	return addrs, nil
}
