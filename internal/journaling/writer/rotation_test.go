package writer

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

func TestBackupReportsOnlyRealRotations(t *testing.T) {
	_, addr, end, err := fakenode.Serve()
	assert.Equal(t, nil, err)
	defer end()
	b := &backup{tailer: new(tailer), cfg: new(Config)}
	b.c, err = client.Dial(t.Context(), addr)
	assert.Equal(t, nil, err)
	defer b.c.Close()
	b.cfg.Client.TLS.CA = filepath.Join(t.TempDir(), "ca.pem")

	company := func() string {
		cert, err := os.ReadFile(securetest.New(t, "company").File())
		assert.Equal(t, nil, err)
		return string(cert)
	}
	generated := func() string {
		cert, _, err := secure.NewAuthority("test")
		assert.Equal(t, nil, err)
		return cert
	}
	for _, c := range []struct {
		name, cas, oldSecret, nodeStep string
		reports                        bool
	}{
		{"a company's CAs", company() + company(), "", "{}", false},
		{"a proxy's CA", company() + generated(), "", "{}", false},
		{"an old secret", company(), "old", "{}", true},
		{"rotating nodes", company() + company(), "", `{"next_ca":true}`, true},
		{"a forgotten machine", generated() + generated(), "", "{}", true},
	} {
		b.cfg.Client.OldSecret = c.oldSecret
		assert.Equal(t, nil, os.WriteFile(b.cfg.Client.TLS.CA, []byte(c.cas), 0o600))
		_, err := b.c.Set(t.Context(), ctl.NodeFile("A", ctl.Rotation), client.Clobber, []byte(c.nodeStep))
		assert.Equal(t, nil, err)
		report, err := b.describeRotation(t.Context())
		assert.Equal(t, nil, err)
		assert.Equal(t, c.reports, report != "", c.name)
	}
}
