package testcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
)

func dialUser(t *testing.T, c *Cluster) *client.Client {
	t.Helper()
	user, err := c.User.Dial(limited(t))
	assert.Equal(t, nil, err)
	t.Cleanup(func() { user.Close() })
	return user
}

func TestClusterSecurity(t *testing.T) {
	t.Parallel()
	for _, security := range []Security{TLS, NoTLS, Open} {
		t.Run(fmt.Sprint(security), func(t *testing.T) {
			c := ForTest(t, Config{Members: 1, Security: security, Rights: []string{"write /app/**"}})
			user := dialUser(t, c)
			assert.Equal(t, nil, createFile(limited(t), user, "/app/a", nil))
			err := createFile(limited(t), user, "/other", nil)
			assert.Equal(t, security == Open, err == nil, err)
			if security != Open {
				cfg, addr, err := client.Config{}.WithFile(c.User.File)
				assert.Equal(t, nil, err)
				assert.T(t, cfg.ClientFile != nil)
				cfg.ClientFile = nil // a login does not follow its file
				assert.Equal(t, c.User.Config(), cfg.Revealed())
				assert.Equal(t, c.User.Addr, addr)
				assert.Equal(t, security == TLS, cfg.TLS.CA != "")
			}
		})
	}
}

func TestClusterKeepsDataThroughFaults(t *testing.T) {
	t.Parallel()
	c := ForTest(t, Config{Rights: []string{"write /app/**"}})
	assert.Equal(t, nil, createFile(limited(t), dialUser(t, c), "/app/a", []byte("kept")))
	assert.NotEqual(t, nil, c.Start(0))

	c.Pause(0)
	short, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	assert.T(t, errors.Is(c.AwaitWell(short), context.DeadlineExceeded))
	c.Resume(0)

	before := c.Machines[0].Process
	assert.Equal(t, nil, c.Restart(limited(t), 0))
	assert.T(t, !before.Alive() && c.Machines[0].Alive())

	c.Kill()
	assert.Equal(t, nil, c.Start())
	assert.Equal(t, nil, c.AwaitWell(limited(t)))

	assert.Equal(t, nil, c.Wipe(1))
	left, err := os.ReadDir(c.Machines[1].DataDir)
	assert.T(t, err == nil && len(left) == 0, err, left)
	value, _, err := dialUser(t, c).Get(limited(t), "/app/a")
	assert.Equal(t, nil, err)
	assert.Equal(t, "kept", string(value))
}
