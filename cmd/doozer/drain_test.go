package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
)

// dialServer returns the client of a program that registers.
func (c *virtualCluster) dialServer(t *testing.T) *client.Client {
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return c.network.Dial(ctx, addr) }
	server, err := client.Config{DialContext: dial}.Dial(t.Context(), c.nodes[1].Addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { server.Close() })
	return server
}

// expect runs a command, and checks its status and both its outputs.
func (c *virtualCluster) expect(t *testing.T, status int, command string, patterns ...string) {
	t.Helper()
	out, o := c.run(strings.Fields(command)...)
	assert.Equal(t, status, o.Status, command, o, out)
	assertMatches(t, out+fmt.Sprint(o), patterns...)
}

func TestDrainAndServices(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, ctx := startVirtualCluster(t), t.Context()
		server := c.dialServer(t)
		for id, health := range map[string]error{"a": nil, "sick": errors.New("disk full")} {
			check := client.HealthCheck{Run: func(context.Context) error { return health }}
			_, err := server.RegisterChecked(ctx, "/services/web", id, []byte(`{"host":"h","port":1}`), check)
			assert.Equal(t, nil, err)
		}
		time.Sleep(time.Second)
		c.expect(t, 0, "put /services/web/static no:address")
		c.expect(t, cli.ExitUsage, "drain web/a", "a is the last instance", "-f drains it")
		c.expect(t, 0, "put /services/web/static h:2")
		c.expect(t, 0, "services", `^web +a +h:1 +healthy +\S+@\S+ +-$`, `^web +sick +h:1 +unhealthy .* disk full$`,
			`^web +static +h:2 +no-check +- +-$`)

		c.expect(t, 0, "drain -m repair -ttl 10 web/a", "^/services/web/a is drained$")
		c.expect(t, 22, "stat /services/web/a")
		c.expect(t, 0, "services -o json web/a", `"state":"drained","listed":false,"reason":"repair"`,
			`"time_left_ms":\d`)
		c.expect(t, 0, "drain -ttl 5 web/sick")
		c.expect(t, 0, "drain web/sick") // without the TTL
		c.expect(t, 0, "drain web/later", "no server is registered")
		c.expect(t, 0, "services web", `a +h:1 +drained .* repair \(by .+, \d+s left\)$`, `later +- +drained +- `)
		time.Sleep(15 * time.Second)
		c.expect(t, 0, "services web", `a +h:1 +healthy`, `sick +h:1 +drained .*; unhealthy: disk full$`)
		c.expect(t, 0, "undrain web/sick", "not drained, but unhealthy: disk full")
		c.expect(t, 0, "undrain web/later", "no server is registered")
		c.expect(t, 0, "undrain web/a", "is listed")

		c.expect(t, 22, "undrain web/later", "neither registered nor drained")
		c.expect(t, 22, "services db", "has no instances")
		c.expect(t, 21, "drain web", "is no instance")
		c.expect(t, 21, "drain db", "is no instance")
		c.expect(t, 6, "drain web/*")
		c.expect(t, cli.ExitUsage, "drain -ttl 1ms web/a", "at least 1s")
		c.expect(t, cli.ExitUsage, "drain web/static", "is a plain file")

		// Like a released library, a session does not know marks.
		session, err := server.NewSession(ctx)
		assert.Equal(t, nil, err)
		_, err = session.Set(ctx, "/services/web/old", client.Missing, []byte("h:3"))
		assert.Equal(t, nil, err)
		c.expect(t, subcmd.ExitLate, "drain -t 1 web/old", "is still listed: its server has not reacted")
		c.expect(t, 0, "services web", `old +h:3 +draining`)
		_, err = session.Set(ctx, "/ctl/unhealthy/services/web/old", client.Missing, []byte("disk full"))
		assert.Equal(t, nil, err)
		c.expect(t, 0, "rm /services/web/old")
		c.expect(t, 0, "services web", `old +- +draining`)

		_, err = session.Set(ctx, "/services/db/"+session.Name()+"-1", client.Missing, []byte("h:4"))
		assert.Equal(t, nil, err)
		c.expect(t, cli.ExitUsage, "drain -f db/"+session.Name()+"-1", "is a place in a lock or an election")
	})
}

func TestConcurrentDrainsLeaveOneInstance(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		server, ids := c.dialServer(t), []string{"a", "b", "c", "d"}
		for _, id := range ids {
			_, err := server.Register(t.Context(), "/services/web", id, nil)
			assert.Equal(t, nil, err)
		}

		for range 3 {
			var drains sync.WaitGroup
			for _, id := range ids {
				drains.Go(func() { c.run("drain", "web/"+id) })
			}
			drains.Wait()
			c.expect(t, 0, "stat /services/web", "^d 1$")
			for _, id := range ids {
				c.expect(t, 0, "undrain web/"+id, "is listed")
			}
		}
	})
}
