package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/clientfile"
)

func TestCheckOfFlagsDialsNoNode(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer l.Close()
	dialed := make(chan bool, 1)
	go func() {
		conn, err := l.Accept()
		if dialed <- err == nil; err == nil {
			l.Close()
			conn.Close()
		}
	}()

	home, addr := t.TempDir(), l.Addr().String()
	t.Setenv("HOME", home)
	f := clientfile.File{Nodes: []string{addr}, Secret: "ann:secret"}
	assert.Equal(t, nil, os.WriteFile(filepath.Join(home, ".doozer-client"), []byte(f.Text()), 0o600))

	var said strings.Builder
	status := run(t.Context(), []string{"run", "-check", "-a", addr, "-d", t.TempDir()}, nil, &said, &said)
	assert.Equal(t, 0, status, said.String())
	l.Close()
	assert.Equal(t, false, <-dialed)
}
