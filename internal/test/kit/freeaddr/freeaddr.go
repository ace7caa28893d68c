// Package freeaddr finds addresses of this machine for programs that have to know them in advance,
// or that start again at the same address. Other programs should listen at port 0.
package freeaddr

import (
	"fmt"
	"math/rand/v2"
	"net"
)

// Reserve returns an address for each host, at which no program listens. All have the same port, so
// each host needs an IP address of its own. On Linux, no other call returns these addresses while
// this process runs, also not in another process: so a program can listen there later, end, and
// start again. The port is below those that systems assign by themselves.
func Reserve(hosts ...string) (addrs []string, err error) {
	for range 100 {
		port := fmt.Sprint(10_000 + rand.IntN(20_000))
		if addrs, err = reserveAll(port, hosts); err == nil {
			return addrs, nil
		}
	}
	return nil, fmt.Errorf("no port is free: %w", err)
}

// reserveAll reserves one port of several hosts, or none.
func reserveAll(port string, hosts []string) (addrs []string, err error) {
	for _, host := range hosts {
		addr := net.JoinHostPort(host, port)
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
