//go:build !linux

package freeaddr

import "net"

// reserve returns an error if no program can listen at an address. It does not reserve the address,
// because other systems than Linux do not let a program listen where another socket is bound.
func reserve(addr string) (release func(), err error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	return func() {}, l.Close()
}
