package main

import (
	"errors"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestServiceManagerMessages(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "")
	assert.Equal(t, nil, findServiceManager())

	path := filepath.Join(t.TempDir(), "notify")
	t.Setenv("NOTIFY_SOCKET", path)
	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	assert.Equal(t, nil, err)
	defer l.Close()

	m := findServiceManager()
	assert.Equal(t, nil, errors.Join(m.Ready(), m.Status("all is well"), m.Stopping()))
	for _, want := range []string{"READY=1", "STATUS=all is well", "STOPPING=1"} {
		assert.Equal(t, nil, l.SetReadDeadline(time.Now().Add(awaitLimit)))
		buf := make([]byte, 200)
		n, err := l.Read(buf)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, string(buf[:n]))
	}
}
