package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path"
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
		c.expect(t, 22, "drain web/sick web/later", "no server is registered as /services/web/later: .* -new drains")
		c.expect(t, 22, "drain -f web/later")
		c.expect(t, 22, "stat /ctl/drained/services/web/later")
		c.expect(t, 0, "drain -new web/later", "no server is registered")
		c.expect(t, 0, "drain web/later", "has replaced the drain by name")
		c.expect(t, 0, "services web", `a +h:1 +drained .* repair \(by .+, \d+s left\)$`, `later +- +drained +- `)
		time.Sleep(15 * time.Second)
		c.expect(t, 0, "services web", `a +h:1 +healthy`, `sick +h:1 +drained .*; unhealthy: disk full$`)
		c.expect(t, 0, "undrain web/sick", "not drained, but unhealthy: disk full")
		c.expect(t, 0, "undrain web/later", "no server is registered")
		c.expect(t, 0, "undrain web/a", "is listed")

		c.expect(t, 22, "undrain web/later", "neither registered nor drained")
		c.expect(t, 22, "services db", "has no instances")
		c.expect(t, 21, "drain web", "is not an instance")
		c.expect(t, 21, "drain db", "is not an instance")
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
		c.expect(t, cli.ExitUsage, "drain -f db/"+session.Name()+"-1", "is a contender's file in a lock or an election")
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

// registerAll registers instances, which are given as "<service>/<id> <value>".
func (c *virtualCluster) registerAll(t *testing.T, instances ...string) {
	server := c.dialServer(t)
	for _, text := range instances {
		name, value, _ := strings.Cut(text, " ")
		dir, id := path.Split("/services/" + name)
		_, err := server.Register(t.Context(), dir, id, []byte(value))
		assert.Equal(t, nil, err)
	}
}

func TestServicesByTag(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, `web/a {"host":"h:1","weight":2,"tags":["eu"]}`,
			`web/b {"host":"h:2","priority":1,"tags":"EU,new"}`)
		c.expect(t, 0, "services -tag eu", `\ASERVICE +INSTANCE +ADDRESS +STATE +OWNER +REASON\nweb +a .*\nweb +b `)
		c.expect(t, 0, "services -tag eu -tag new web", `REASON\nweb +b `)
		c.expect(t, 0, "services -o json web/b",
			`\A.*"instance":"b".*"tags":\["EU","new"\],"priority":1,"weight":1,"standby":true}`)
		c.expect(t, 22, "services -tag us", `no instances with the tags \["us"\]`)
		c.expect(t, cli.ExitUsage, "services -tag=", "the tag is empty")
	})
}

func TestDrainByOtherNames(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, "web/a 10.0.0.1:80", "web/b [2001:db8::1]:80", "db/a 10.0.0.1:5432")
		for name, id := range map[string]string{
			"web/10.0.0.1:80": "a", "10.0.0.1:80": "a", "web/10.0.0.1": "a", "/services/web/10.0.0.1:80": "a",
			"services/web/a": "a", "/web/a": "a", "web/a/": "a", "Web/A": "a", "web/[2001:db8::1]:80": "b",
		} {
			c.expect(t, 0, "drain "+name, `\A/services/web/`+id+" is drained$")
			c.expect(t, 0, "stat /services/db/a")
			c.expect(t, 0, "undrain "+name, `\A/services/web/`+id+" is listed$")
		}
		c.expect(t, 22, "stat /ctl/drained")
		c.expect(t, 22, "drain web/10.0.0.1:81", "no server is registered as /services/web/10.0.0.1:81")
		c.expect(t, 21, "drain 10.0.0.9:80", "is not an instance")
	})
}

func TestUndrainByAddressDespiteAStrayMark(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.expect(t, 0, "drain -new web/10.0.0.1:80 web/later web/Later", "no server is registered")
		c.registerAll(t, "web/a 10.0.0.1:80", "web/b 10.0.0.2:80")
		c.expect(t, 0, "drain web/10.0.0.1:80", `\A/services/web/a is drained$`)
		c.expect(t, 0, "undrain web/10.0.0.1:80 web/Later", ":80 is not drained", "^/services/web/a is listed$")
		c.expect(t, 0, "find /ctl/drained/**", `\A/ctl/drained/services/web/later\n[^/]`)
	})
}

// Only a search of all services would find WEB/b.
func TestDrainOfANewNameReadsOnlyItsDirectory(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, "web/a h:1", "WEB/b h:2")
		c.expect(t, 0, "drain -new web/b", "no server is registered as /services/web/b")
		c.expect(t, 0, "stat /services/WEB/b")
		c.expect(t, 0, "put /web/page x")
		c.expect(t, 0, "drain -f /web/a", `\A/services/web/a is drained$`)
	})
}

func TestHostNameWithoutAPortStaysInRotation(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, "web/a 10.0.0.1:80", "web/b db1")
		c.expect(t, 0, "drain web/a", "web/a is drained")
	})
}

func TestDrainHostNamesWhatItLeaves(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, "api/a http://h/a", "api/b unix:/run/b", "web/a 10.0.0.1:80")
		c.expect(t, 0, "put /services/web/static 10.0.0.1:81")
		c.expect(t, cli.ExitUsage, "drain -host 10.0.0.1", "a is the last instance")
		c.expect(t, 22, "stat /ctl/drained")
		c.expect(t, cli.ExitUsage, "drain -f -host 10.0.0.1", `\A/services/web/a is drained\n[^/]`,
			"web/static is a plain file", "1 of 2 instances",
			"leaves out 2 instances without a known address, such as /services/api/a")
		c.expect(t, 0, "undrain -host 10.0.0.1", "web/a is listed")

		c.expect(t, 0, "put /services/db/static 10.0.0.2:81")
		c.expect(t, cli.ExitUsage, "drain -host 10.0.0.2", "db/static is a plain file")

		// The name of a container can have only digits.
		c.registerAll(t, "api/123456789012 unix:/run/c")
		c.expect(t, 0, "drain -host 123456789012", `\A/services/api/123456789012 is drained\n[^/]`)
	})
}

func TestDrainOfAServerThatHasJustLeft(t *testing.T) {
	inDatedVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, "web/b h2:1")
		r, err := c.dialServer(t).Register(t.Context(), "web", "a", []byte("h1:1"))
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, r.Close(t.Context()))
		c.expect(t, 0, "drain web/a", "web/a is drained", "no server is registered")
		c.expect(t, cli.ExitUsage, "drain -new web/b", "b is the last instance")
	})
}

func TestStrayDrainMarks(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.expect(t, 0, "drain -new web/eu")
		c.registerAll(t, "web/a h:1", "web/eu/a h:2")
		c.expect(t, 0, "drain -new web/a/80")
		c.expect(t, 21, "drain -f web/a",
			"is in the way of /services/web/a; to remove it: doozer undrain /services/web/a/80")
		c.expect(t, 20, "drain -f web/eu/a", "doozer undrain /services/web/eu\\b")
		c.expect(t, 0, "undrain web/a/80 web/eu")
		c.expect(t, 0, "put /ctl/drained/services x")
		c.expect(t, 20, "drain -f web/a", "doozer undrain /services\\b")
		c.expect(t, 0, "undrain /services")
		c.expect(t, 0, "drain -f web/a web/eu/a", "web/a is drained", "web/eu/a is drained")
		c.expect(t, 21, "undrain web", "is not an instance")
	})
}

func TestDrainSeveral(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, "api/a 10.0.0.1:81", "api/b 10.0.0.2:81", "web/a 10.0.0.1:80", "web/b 10.0.0.1:8080",
			"web/c 10.0.0.2:80", "web/d no:address")
		c.expect(t, cli.ExitUsage, "drain api/a web/a web/b web/c",
			"a, b, c are the last instances .* /services/web: -f")
		c.expect(t, cli.ExitUsage, "drain -host 10.0.0.1 web/a", "either instances")
		c.expect(t, cli.ExitUsage, "drain", "either instances")
		c.expect(t, cli.ExitUsage, "drain -host 10.0.0.1:80", "without a port")
		c.expect(t, cli.ExitUsage, "drain -host 10.0.0.1 -host 10.0.0.2", "twice")
		c.expect(t, 22, "drain -host 10.0.0.10", "no instance that you can see")
		c.expect(t, 21, "drain web/a db", "is not an instance")
		c.expect(t, 22, "stat /ctl/drained")

		for range 2 {
			c.expect(t, 0, "drain -m kernel -host 10.0.0.1",
				`\A/services/api/a is drained\n/services/web/a is drained\n/services/web/b is drained\n[^/]`)
		}
		c.expect(t, cli.ExitUsage, "drain -host 10.0.0.2", "b is the last .*/api; c is the last .*/web: -f drains them")
		c.expect(t, 22, "undrain web/a web/typo", "neither registered nor drained")
		c.expect(t, 0, "drain -new web/later web/10.0.0.1:9")
		c.expect(t, 0, "undrain -host 10.0.0.1",
			`api/a is listed\n.*web/a is listed\n.*web/b is listed`, ":9 stays drained",
			"1 instance without a known address, such as /services/web/later")
		c.expect(t, 0, "log -commands", ` undrain \d+$`, ` drain 6 "kernel"$`)
		c.expect(t, 0, "log", " undrain /ctl/drained/services/web/b ", " drain /ctl/drained/services/web/later ")
		c.expect(t, 0, "log -o json", `"op":"del","path":"/ctl/drained/services/web/b".*"kind":"undrain"`)
		c.expect(t, 0, "log /ctl/drained", " del /ctl/drained/services/web/b ")
		c.expect(t, 0, "log -commands /ctl/drained/services/web/b", ` del 1$`, ` set 1 "kernel"$`)

		// A server that does not react fails alone.
		session, err := c.dialServer(t).NewSession(t.Context())
		assert.Equal(t, nil, err)
		_, err = session.Set(t.Context(), "/services/api/old", client.Missing, []byte("h:3"))
		assert.Equal(t, nil, err)
		c.expect(t, subcmd.ExitLate, "drain -t 2 api/old web/a web/a", `\A/services/web/a is drained\n[^/]`,
			"api/old is still listed", "1 of 2 instances")

		machine, err := os.Hostname()
		assert.Equal(t, nil, err)
		c.expect(t, 0, "undrain -host "+machine, "web/a stays drained", "web/d is listed")
	})
}

// The guard of the last service refuses before the first of several transactions.
func TestDrainManyAtOneHost(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		instances := []string{"api/other h2:1", "web/a h1:1"}
		for i := range 40 {
			instances = append(instances, fmt.Sprintf("api/%d h1:%d", i, 100+i))
		}
		c.registerAll(t, instances...)
		c.expect(t, cli.ExitUsage, "drain -host h1", "a is the last instance")
		c.expect(t, 22, "stat /ctl/drained")

		c.registerAll(t, "web/b h2:2")
		c.expect(t, 0, "drain -ttl 1h -host H1", `\A(\S+ is drained\n){41}`)
		c.expect(t, 0, "find /services/**", `\A/services/api/other\n/services/web/b\n[^/]`)
		c.expect(t, 0, "undrain -host h1", `\A(\S+ is listed\n){41}`)
	})
}

func TestConcurrentDrainsOfHostsLeaveOneHost(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, "api/a h1:1", "api/b h2:1", "web/a h1:2", "web/b h2:2")
		var drains sync.WaitGroup
		for _, host := range []string{"h1", "h2"} {
			drains.Go(func() { c.run("drain", "-host", host) })
		}
		drains.Wait()
		c.expect(t, 0, "find /services/**",
			`\A(/services/api/a\n/services/web/a|/services/api/b\n/services/web/b)\n[^/]`)
	})
}
