package main

import (
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/peer"
)

// DNS shows services to everyone, so it takes a confirmation where not everyone may read.
func TestDNSNeedsOpenReads(t *testing.T) {
	for _, c := range []struct {
		rw, ro     string
		clientKeys bool
		refused    bool
	}{
		{"", "", false, false}, {"rw", "", false, false}, {"rw", "ro", false, true}, {"", "", true, true},
	} {
		secrets, err := access.New(c.rw, c.ro)
		assert.Equal(t, nil, err)
		cfg := &peer.Config{Log: slog.New(slog.DiscardHandler), Secrets: secrets, ClientKeys: c.clientKeys}
		for _, open := range []bool{false, true} {
			opt, err := buildOptions([]string{"-dns", "127.0.0.1:0"})
			assert.Equal(t, nil, err)
			opt.dns.open = open
			s, err := opt.dns.listen(cfg)
			if c.refused && !open {
				assert.Equal(t, errDNSNeedsNoSecret, err, c)
				continue
			}
			assert.Equal(t, nil, err, c)
			s.Close()
		}

		opt, err := buildOptions([]string{"-dns", "127.0.0.1:0", "-dns-user", "resolver"})
		assert.Equal(t, nil, err)
		s, err := opt.dns.listen(cfg)
		assert.Equal(t, nil, err, c)
		s.Close()
	}
}

// The lines of a settings file add up, and replace the default. The chart passes its settings as variables.
func TestDNSDomains(t *testing.T) {
	file := filepath.Join(t.TempDir(), "doozerd.conf")
	assert.Equal(t, nil, os.WriteFile(file, []byte("dns-zone = a, b.example\ndns-zone = c\ndns-consul = x.consul\n"), 0o600))
	t.Setenv("DOOZERD_DNS_CONSUL", "dc1.consul,dc2.consul")
	opt, err := parseSettings([]string{"-config", file}, io.Discard)
	assert.Equal(t, nil, err)
	assert.Equal(t, []string{"a", "b.example", "c"}, opt.dns.Zones)
	assert.Equal(t, []string{"dc1.consul", "dc2.consul"}, opt.dns.Consul)
}
