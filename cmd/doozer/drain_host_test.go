package main

import (
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestDrainsOfHostAndInstanceAreIndependent(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, "web/before h1:1", "web/during h1:2", "web/well h1:3", "web/other h2:1")
		c.expect(t, 0, "drain -m cache -ttl 1h web/before")
		c.expect(t, 0, "drain -m kernel -host h1", `\A(\S+ is drained\n){3}`,
			`before also has the drain by name: cache \(by .* left\)`)
		c.expect(t, 0, "get /ctl/drained/services/web/well", "^kernel$") // the value has only the reason
		c.expect(t, 0, "drain -m disk web/during", "during also has the drain of the host h1: kernel")
		for range 2 {
			c.expect(t, 0, "undrain -host H1", `\A/services/web/well is listed\n[^/]`,
				"cache.*doozer undrain /services/web/before", "disk.*doozer undrain /services/web/during")
		}
		c.expect(t, 0, "services", `before .* drained .* cache \(by .* left\)$`, `during .* drained .* disk `)
	})
}

func TestRepeatedDrainKeepsTheEarlierReason(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, "web/a h1:1", "web/b h2:1")
		c.expect(t, 0, "drain -m RAM -host h1")
		for range 2 {
			c.expect(t, 0, "drain -m kernel -host h1", `has replaced the drain of the host h1: .*RAM \(by [^)]+\)`)
			c.expect(t, 0, "services web/a", `kernel \(by [^)]+, host h1\), earlier: RAM \(by [^)]+\)$`)
			c.expect(t, 0, "get /ctl/drained/services/web/a", "^kernel; earlier: RAM$")
		}
		c.expect(t, 0, "undrain -host h1", "web/a is listed", `has ended the drain of the host h1: kernel .*earlier: RAM \(by`)
	})
}

func TestLogTellsOfEachDrain(t *testing.T) {
	inDatedVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, "web/a h1:1", "web/b h2:1")
		c.expect(t, 0, "drain web/a")
		c.expect(t, 0, "drain -host h1")
		out, _ := c.run("log", "-limit", "1", "/ctl/drained")
		rev, _, _ := strings.Cut(out, " ")
		_, o := c.run("undo", "-f", "-change", rev)
		assertMatches(t, o.Stderr, "To revert it: doozer undrain -host h1$")

		c.expect(t, 0, "undrain web/a", "stays drained")
		c.expect(t, 0, "log -limit 1", " undrain /ctl/drained/services/web/a ")
		c.expect(t, 0, "log -limit 1 -commands", ` undrain \d+$`)
	})
}

func TestConcurrentDrainOfAnInstanceOutlastsItsHosts(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, "web/a h1:1", "web/b h2:1")
		for i := range 10 {
			var drains sync.WaitGroup
			drains.Go(func() {
				time.Sleep(time.Duration(i) * 3 * time.Millisecond)
				c.run("drain", "-m", "cache", "web/a")
			})
			c.expect(t, 0, "drain -host h1")
			c.expect(t, 0, "undrain -host h1")
			drains.Wait()
			c.expect(t, 0, "services web/a", "drained .* cache ")
			c.expect(t, 0, "undrain web/a")
		}
	})
}

func TestUndrainHostBeforeItsServersAreBack(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		server := c.dialServer(t)
		for id, address := range map[string]string{"a": "h1:1", "b": "h2:1"} {
			_, err := server.Register(t.Context(), "/services/web", id, []byte(address))
			assert.Equal(t, nil, err)
		}
		c.expect(t, 0, "drain -host h1")
		c.expect(t, 0, "drain -f -ttl 10 -host h2")
		c.expect(t, 0, "drain -ttl 1h -host h2") // a host's own marks are renewed
		server.Close()
		time.Sleep(30 * time.Second)

		out, o := c.run("undrain", "-host", "h1")
		assert.Equal(t, 0, o.Status, o)
		assert.Equal(t, "/services/web/a is not drained, and no server is registered", strings.TrimSpace(out))
		c.registerAll(t, "web/a h1:1", "web/b h1:2")
		c.expect(t, 0, "undrain -host h1", "web/a is listed", "web/b stays drained by the drain of the host h2")
	})
}

func TestDrainedHostListsNoServerWithANewName(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, "web/other h2:1")
		first, err := c.dialServer(t).Register(t.Context(), "web", "first", []byte("h1:1"))
		assert.Equal(t, nil, err)
		c.expect(t, 0, "drain -m RAM -ttl 60 -host h1")
		assert.Equal(t, nil, first.Close(t.Context()))

		c.registerAll(t, "web/second h1:1")
		c.expect(t, 0, "services web/second", ` drained .* RAM \(by .*host h1, \S+ left\)$`)
		time.Sleep(2 * time.Minute)
		c.expect(t, 0, "services web/second", " no-check ")
	})
}

// A job drains a machine, upgrades its packages from 1.8.0, and undrains it.
func TestUndrainHostDeletesMarksOfOlderReleases(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, "web/a h1:1", "web/b h1:2", "web/c h2:1", "web/d h3:1")
		c.expect(t, 0, "drain web/a web/b web/c")
		c.expect(t, 0, "put /ctl/drained/services/web/a kernel") // as in 1.8.0, the write has no note
		c.expect(t, 0, "put /ctl/drained/services/web/c kernel")
		c.expect(t, 0, "undrain -host h1", `\A/services/web/a is listed\n[^/]`, "web/b stays drained")
		c.expect(t, 0, "services web/c", " drained ")
	})
}

func TestUndrainHostByItsOtherName(t *testing.T) {
	machine, err := os.Hostname()
	assert.Equal(t, nil, err)
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, "web/a 10.0.0.1:80", "web/b 10.0.0.2:80")
		c.expect(t, 0, "drain -host 10.0.0.1")
		c.expect(t, 0, "undrain -host "+machine, "web/a is listed", "web/a was drained with -host 10.0.0.1")

		// A machine that was drained by its own name leaves the marks of the hosts that it registers.
		c.expect(t, 0, "drain -host 10.0.0.1")
		c.expect(t, 0, "drain -f -host "+machine)
		for range 2 {
			c.expect(t, 0, "undrain -host "+machine, "web/b is listed", "web/a stays drained")
		}
	})
}

// The machine only registers a server that runs elsewhere, so its own drain creates no mark.
func TestMaintenanceKeepsTheDrainOfAHostedServer(t *testing.T) {
	machine, err := os.Hostname()
	assert.Equal(t, nil, err)
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, "db/a 10.0.0.9:80")
		const bobsDrain = "drain -f -m cache -ttl 1h -host 10.0.0.9"
		c.expect(t, 0, bobsDrain)
		c.expect(t, 0, "drain -m kernel -host "+machine, "db/a also has the drain of the host 10.0.0.9")
		c.expect(t, 0, "services db/a", ` drained .* cache \(by .* left\); kernel \(by `)
		c.expect(t, 0, bobsDrain)
		c.expect(t, 0, "undrain -host "+machine, "db/a stays drained")
		c.expect(t, 0, "undrain -host 10.0.0.9", "db/a is listed")
	})
}

func TestUndrainHostByItsOtherNameBeforeItsServersAreBack(t *testing.T) {
	machine, err := os.Hostname()
	assert.Equal(t, nil, err)
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		server := c.dialServer(t)
		_, err := server.Register(t.Context(), "/services/web", "hosted", []byte("10.0.0.9:80"))
		assert.Equal(t, nil, err)
		c.expect(t, 0, "drain -f -host 10.0.0.9")
		server.Close()
		time.Sleep(30 * time.Second)
		c.expect(t, 0, "drain -host "+machine, "web/hosted also has the drain of the host 10.0.0.9")
		c.expect(t, 0, "undrain -host "+machine, "web/hosted stays drained by the drain of the host 10.0.0.9")

		server = c.dialServer(t)
		_, err = server.Register(t.Context(), "/services/web", "slow", []byte("10.0.0.1:80"))
		assert.Equal(t, nil, err)
		c.expect(t, 0, "drain -f -host 10.0.0.1")
		server.Close()
		time.Sleep(30 * time.Second)
		c.expect(t, 0, "drain -host 10.0.0.1")
		c.expect(t, 0, "undrain -host "+machine, `\A/services/web/slow is not drained, and no server is registered\n[^/]`)
		c.expect(t, 22, "undrain -host "+machine, "leaves out 1 instance without a known address, such as /services/web/hosted")
	})
}

func TestDryRunOfDrains(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, "web/a h1:1", "web/b h1:2")
		c.expect(t, 0, "drain web/b")
		c.expect(t, 0, "put /services/db/static h1:3")
		c.expect(t, 0, "drain -dry-run -host h1", `\A(\S+ would be drained\n){2}[^/]`, "web/b also has the drain by name",
			"a is the last instance .* needs -f", "would fail: /services/db/static is a plain file")
		c.expect(t, 0, "drain -dry-run web/typo", "no server is registered as .* needs -new")
		c.expect(t, 22, "drain -dry-run -host h9")
		c.expect(t, 0, "stat /ctl/drained/services/web", "^d 1$")

		c.expect(t, 0, "rm /services/db/static")
		c.expect(t, 0, "drain -f -host h1")
		c.expect(t, 0, "undrain -dry-run -host h1", `\A/services/web/a would be undrained\n[^/]`, "web/b stays drained")
		c.expect(t, 0, "undrain -dry-run web/a web/b", "web/a stays drained by the drain of the host h1",
			"web/b: this would end the drain by name", "web/b stays drained by the drain of the host h1")
		c.expect(t, 0, "stat /ctl/drained/services/web", "^d 2$")
	})
}
