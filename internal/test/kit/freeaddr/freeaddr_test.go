package freeaddr

import (
	"errors"
	"net"
	"runtime"
	"strconv"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"
)

func TestReserve(t *testing.T) {
	addrs, err := Reserve("127.0.0.1")
	assert.Equal(t, nil, err)
	host, _, err := net.SplitHostPort(addrs[0])
	assert.Equal(t, nil, err)
	assert.Equal(t, "127.0.0.1", host)
	for range 2 { // a program can start again at its address
		l, err := net.Listen("tcp", addrs[0])
		assert.Equal(t, nil, err)
		_, err = reserve(addrs[0])
		assert.NotEqual(t, nil, err)
		assert.Equal(t, nil, l.Close())
	}
}

// An address stays reserved while no program listens there, and connections to it are refused.
func TestReservedStay(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux can reserve an address")
	}
	addrs, err := Reserve("127.0.0.1", "127.0.0.2")
	assert.Equal(t, nil, err)
	_, port, err := net.SplitHostPort(addrs[0])
	assert.Equal(t, nil, err)
	assert.Equal(t, "127.0.0.2:"+port, addrs[1])
	for _, addr := range addrs {
		_, err = reserve(addr)
		assert.T(t, errors.Is(err, syscall.EADDRINUSE), err)
		_, err = net.Dial("tcp", addr)
		assert.T(t, errors.Is(err, syscall.ECONNREFUSED), err)
	}

	number, err := strconv.Atoi(port)
	assert.Equal(t, nil, err)
	_, err = reserveAll([]string{"127.0.0.3", "127.0.0.1"}, number, 0)
	assert.NotEqual(t, nil, err)
	_, err = reserveAll([]string{"127.0.0.3"}, number, 0) // the failure has left nothing behind
	assert.Equal(t, nil, err)
}
