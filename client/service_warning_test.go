package client

import (
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// unusableWarnings keeps the lines of a log that warn of an address.
type unusableWarnings struct {
	mu    sync.Mutex
	lines []string
}

func (w *unusableWarnings) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if strings.Contains(string(line), clientlog.Unusable) {
		w.lines = append(w.lines, string(line))
	}
	return len(line), nil
}

func TestUnusableAddressIsRegisteredWithOneWarning(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, warnings := startNode(t, steadyConfig()), new(unusableWarnings)
		c := dialClient(t, Config{Log: slog.New(slog.NewTextHandler(warnings, nil))}, n.Started.Addr)
		r := registerService(t, c, "a", "0.0.0.0:80")
		expectFiles(t, n, "a", "0.0.0.0:80", "")
		assert.Equal(t, nil, c.Del(shortContext(t), "/services/web/a", Clobber))
		expectFiles(t, n, "a", "0.0.0.0:80", "")
		for _, value := range []string{"10.0.0.1:80", ":80"} {
			r.Update([]byte(value))
			expectFiles(t, n, "a", value, "")
		}

		assert.Equal(t, nil, r.Close(shortContext(t)))
		assert.Equal(t, 2, len(warnings.lines), warnings.lines)
		assert.T(t, strings.Contains(warnings.lines[0], "all addresses"), warnings.lines)
		assert.T(t, strings.Contains(warnings.lines[1], "no host"), warnings.lines)
	})
}
