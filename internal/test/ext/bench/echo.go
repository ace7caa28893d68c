package main

import (
	"context"
	"errors"
	"fmt"
	"net"
)

// The echo shows what the machine allows: a server that sends back what it receives.

// echoCommand makes this program an echo. Its argument is the address to listen on.
const echoCommand = "echo"

// runEcho prints its address, and serves.
func runEcho(addr string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}

	fmt.Println(l.Addr())
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		go serveEcho(c)
	}
}

func serveEcho(c net.Conn) {
	defer c.Close()
	buf := make([]byte, 64<<10)
	for {
		n, err := c.Read(buf)
		if err != nil {
			return
		}
		if _, err := c.Write(buf[:n]); err != nil {
			return
		}
	}
}

// startEcho starts an echo.
func startEcho(ctx context.Context, s *system) error {
	s.name, s.echoes = "echo", true
	return errors.Join(s.startSelf(echoCommand, "127.0.0.1:0"), s.awaitServers(ctx))
}
