package client

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/virtual"
)

func TestMirrorWarnsOfDirectory(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		var log strings.Builder
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{Log: slog.New(slog.NewTextHandler(&log, nil))}, nodes[0].Started.Addr)
		_, err := c.Set(t.Context(), "/d/a", Missing, nil)
		assert.Equal(t, nil, err)
		for _, glob := range []string{"/d", "/d/a", "/d/*", "/none"} {
			m, err := c.Mirror(t.Context(), glob)
			assert.Equal(t, nil, err)
			m.Close()
		}
		c.Close()
		assert.Equal(t, 1, strings.Count(log.String(), "is a directory"), log.String())
		assert.T(t, strings.Contains(log.String(), "glob=/d try=/d/**"), log.String())
	})
}
