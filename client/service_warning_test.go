package client

import (
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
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

func TestValueThatDNSLeavesOutGetsOneWarning(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, warnings := startNode(t, steadyConfig()), new(unusableWarnings)
		c := dialClient(t, Config{Log: slog.New(slog.NewTextHandler(warnings, nil))}, n.Started.Addr)
		r := registerService(t, c, "a", "portless")
		expectFiles(t, n, "a", "portless", "")
		assert.Equal(t, nil, c.Del(shortContext(t), "/services/web/a", Clobber))
		expectFiles(t, n, "a", "portless", "")
		for _, value := range []string{"10.0.0.1:80", "no address"} {
			r.Update([]byte(value))
			expectFiles(t, n, "a", value, "")
		}

		assert.Equal(t, nil, r.Close(shortContext(t)))
		assert.Equal(t, 2, len(warnings.lines), warnings.lines)
		assert.T(t, strings.Contains(warnings.lines[0], "no port"), warnings.lines)
		assert.T(t, strings.Contains(warnings.lines[1], "neither an address"), warnings.lines)
	})
}

// Callers never get the address on which a server listens.
func TestUnusableAddressIsRefused(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, unusable := startNode(t, steadyConfig()), []byte("0.0.0.0:80")
		c := dialClient(t, Config{Log: slog.New(slog.DiscardHandler)}, n.Started.Addr)
		_, err := c.Register(t.Context(), "web", "a", unusable)
		assert.T(t, errors.Is(err, ErrUnusable), err)
		require.Contains(t, err.Error(), "register /services/web/a: the address is unusable: 0.0.0.0 stands for all")

		r := require.Value(c.RegisterInBackground("web", "a", unusable, HealthCheck{}))(t)
		waitForEnd(t, "the registration", r.Done())
		assert.T(t, errors.Is(r.Err(), ErrUnusable) && errors.Is(r.Problem(), ErrUnusable), r.Err())
		assert.T(t, !n.hasFile("/services/web/a"))
		assert.Equal(t, 0, n.countWaiting(ctl.Sessions), "sessions")

		// A running server keeps its previous address until it has a usable one.
		r = registerService(t, c, "a", "10.0.0.1:80")
		r.Update(unusable)
		poll.Until(t, "the refusal", func() bool { return errors.Is(r.Problem(), ErrUnusable) })
		expectFiles(t, n, "a", "10.0.0.1:80", "")
		r.Update([]byte("10.0.0.2:80"))
		expectFiles(t, n, "a", "10.0.0.2:80", "")
		poll.UntilNil(t, "the next value", r.Problem)

		other := require.Value(c.Register(t.Context(), "/listeners", "a", unusable))(t)
		assert.Equal(t, string(unusable), fileValue(n, "/listeners/a"))
		assert.Equal(t, nil, other.Close(t.Context()))
	})
}
