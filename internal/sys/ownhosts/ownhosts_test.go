package ownhosts

import (
	"os"
	"testing"

	"github.com/bmizerany/assert"
)

func TestHostAllowed(t *testing.T) {
	hosts := New("Doozer.example.", "", "doozer-0.doozer")
	for _, h := range []string{
		"", // HTTP/1.0
		"doozer-0.doozer:8080", "doozer-0.doozer.default", "doozer-0.doozer.default.svc",
		"Doozer-0.doozer.default.svc.cluster.local.:8080",
		"localhost", "localhost:8080", "LOCALHOST:1", "127.0.0.1:8080", "10.1.2.3", "[::1]:8080", "[::1]",
		"doozer.example:80", "DOOZER.example.",
	} {
		assert.T(t, hosts.Allows(h), h)
	}

	for _, h := range []string{
		// anybody can have these
		"doozer-0.doozer.com", "doozer-0.doozer.default.svc.evil.com", "doozer-0.doozer.github.io",
		"doozer-0.doozer.dev",
		"doozer-1.doozer.default", "doozer", "localhost.default.svc.cluster.local", ".", ".doozer-0.doozer",
		"evil.example", "evil.example:8080", "localhost.evil.example", "127.0.0.1.evil.example",
		"x.doozer.example", "1.2.3", "[::1].evil.example:80", ":80",
	} {
		assert.T(t, !hosts.Allows(h), h)
	}
	if name, err := os.Hostname(); err == nil {
		assert.T(t, hosts.Allows(name+":8080"))
	}
}
