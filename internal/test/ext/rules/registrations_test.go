package rules

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ha/doozer/proto"
)

// A server says that it exists, and how its check went. The node lists it or not. In the first table the driver
// is the server, and in the second one it drains servers.

func registrationCases() []ruleCase {
	return []ruleCase{
		{name: "listed while it runs", oldClients: true, run: func(c *trial) {
			r := c.instance("a")
			s := c.serve(c.driver, r)
			listed := c.file(r.Path)
			c.equal(string(listed.Value), r.Value)
			c.ok(s.tend())
			c.equal(c.file(r.Path).Rev, listed.Rev, "a repeated request has written the file")
			c.ok(s.stop())
			c.await("the instance is gone", func() bool { return !c.exists(r.Path) })
		}},
		{name: "health", oldClients: true, run: func(c *trial) {
			r, setHealth := c.checkedInstance("a")
			s := c.start(c.driver, r)
			for range 2 {
				c.awaitUnlisted(s, r, checkOutput)
				setHealth(true)
				c.awaitListed(s, r)
				setHealth(false)
			}
		}},
		{name: "a deleted file returns", oldClients: true, oldNodes: leftOut, run: func(c *trial) {
			r := c.instance("a")
			s := c.serve(c.driver, r)
			c.change(del(r.Path))
			c.awaitListed(s, r)
		}},
		{name: "an ended session is replaced", oldClients: true, oldNodes: leftOut, run: func(c *trial) {
			r := c.instance("a")
			s := c.serve(c.driver, r)
			ended := c.owner(r)
			c.change(del("/ctl/sess/" + ended))
			c.await("a new session has the file", func() bool {
				c.ok(s.tend())
				return c.owner(r) != ended && c.owner(r) != ""
			})
			c.awaitListed(s, r)
		}},

		{name: "it takes the path over", oldClients: true, oldNodes: leftOut, run: func(c *trial) {
			old, r := c.instance("a"), c.instance("a")
			r.Value, r.Replaces = c.host+":81", true
			predecessor := c.serve(c.curl(), old)
			created := c.file(r.Path).Created
			s := c.serve(c.driver, r)
			c.expect(predecessor.tend(), replaced)
			c.ok(predecessor.stop())
			c.awaitListed(s, r)
			c.equal(c.file(r.Path).Created, created, "callers have seen the file deleted")
		}},
		{name: "a successor keeps the path", oldClients: true, oldNodes: leftOut, run: func(c *trial) {
			r, next := c.instance("a"), c.instance("a")
			next.Value = c.host + ":81"
			s := c.serve(c.driver, r)
			successor := c.serve(c.curl(), next)
			taken := c.file(r.Path)
			c.await("the first server has ended", func() bool { return s.tend() != nil })
			c.expect(s.tend(), replaced)
			c.ok(s.stop())
			c.ok(successor.tend())
			c.equal(c.file(r.Path).Rev, taken.Rev)
		}},
		{name: "a restart after a kill stays listed", oldNodes: leftOut, run: func(c *trial) {
			r, killed := c.instance("a"), c.curl()
			killed.lease = 9 * time.Second // the command takes the path in the last third of it
			c.serve(killed, r)
			created, dead := c.file(r.Path).Created, c.owner(r)
			s := c.start(c.driver, r)
			c.await("the new server has the file", func() bool { return c.owner(r) != dead })
			c.awaitListed(s, r)
			c.equal(c.file(r.Path).Created, created, "callers have seen the file deleted")
		}},

		// A server without a library sends no request in these cases, unless they tend it.
		{name: "drain and undrain", oldClients: true, oldNodes: leftOut, run: func(c *trial) {
			r := c.instance("a")
			c.serve(c.driver, r)
			for range 2 {
				c.ok(c.curl().drain(drainOf(r)))
				c.awaitUnlisted(nil, r, "drained")
				c.ok(c.curl().drain(undrainOf(r)))
				c.awaitListed(nil, r)
			}
		}},
		{name: "a drain outlasts a restart", oldClients: true, oldNodes: leftOut, run: func(c *trial) {
			r := c.instance("a")
			first := c.serve(c.driver, r)
			c.ok(c.curl().drain(drainOf(r)))
			c.awaitUnlisted(nil, r, "drained")
			c.ok(first.stop())
			c.await("the first server is gone", func() bool { return !c.exists(unlistedPath(r)) })
			c.expectNeverListed(r, func() { c.awaitUnlisted(c.start(c.driver, r), r, "drained") })
			c.ok(c.curl().drain(undrainOf(r)))
			c.awaitListed(nil, r)
		}},
		{name: "a passing check lists no drained server", oldClients: true, oldNodes: leftOut, run: func(c *trial) {
			r, setHealth := c.checkedInstance("a")
			s := c.start(c.driver, r)
			c.awaitUnlisted(s, r, checkOutput)
			c.expectNeverListed(r, func() {
				c.ok(c.curl().drain(drainOf(r)))
				c.awaitUnlisted(nil, r, "drained")
				setHealth(true)
				c.await("the check passes", func() bool {
					c.ok(s.tend())
					return !strings.Contains(c.value(unlistedPath(r)), checkOutput)
				})
			})
			c.ok(c.curl().drain(undrainOf(r)))
			c.awaitListed(nil, r)
		}},
		{name: "an undrain lists no unhealthy server", oldClients: true, oldNodes: leftOut, run: func(c *trial) {
			r, setHealth := c.checkedInstance("a")
			setHealth(true)
			s := c.serve(c.driver, r)
			c.ok(c.curl().drain(drainOf(r)))
			setHealth(false)
			c.awaitUnlisted(s, r, checkOutput)
			c.expectNeverListed(r, func() {
				c.ok(c.curl().drain(undrainOf(r)))
				c.await("the drain is over", func() bool { return !strings.Contains(c.value(unlistedPath(r)), "drained") })
				c.awaitUnlisted(s, r, checkOutput)
			})
		}},
		{name: "a drain with a TTL", oldClients: true, oldNodes: leftOut, run: func(c *trial) {
			r := c.instance("a")
			s := c.serve(c.driver, r)
			next, err := c.curl().watch(r.Path, 0)
			c.ok(err)
			drain := drainOf(r)
			drain.TTLMS = 2000
			c.ok(c.curl().drain(drain))
			for ev := (event{}); ev.Op != "del" && !c.hasOldClients; { // an old library may be too late for the drain
				ev, err = next()
				c.ok(err)
			}
			c.await("the drain has expired", func() bool { return !c.exists("/ctl/drained" + r.Path) })
			c.awaitListed(s, r)
		}},
		{name: "a drained host lists no new name", oldNodes: leftOut, run: func(c *trial) {
			first, renamed, elsewhere := c.instance("task-1"), c.instance("task-2"), c.instance("task-3")
			elsewhere.Value = c.host + "1:80"
			s := c.serve(c.driver, first)
			c.ok(c.curl().drain(proto.DrainRequest{Host: c.host, Force: true}))
			c.awaitUnlisted(nil, first, "drained")
			c.ok(s.stop())
			c.expectNeverListed(renamed, func() { c.awaitUnlisted(c.start(c.driver, renamed), renamed, "drained") })
			c.serve(c.driver, elsewhere)
			c.ok(c.curl().drain(proto.DrainRequest{Host: c.host, End: true}))
			c.awaitListed(nil, renamed)
		}},

		{name: "an unusable address", run: func(c *trial) {
			for _, address := range []string{"0.0.0.0:9001", "[::]:9001", `{"host":"0.0.0.0","port":9001}`} {
				r := c.instance("a")
				r.Value = address
				c.expectNeverListed(r, func() {
					_, err := c.driver.register(r)
					c.expect(err, unusable, address)
				})
			}
		}},
		{name: "any value outside of the services", oldClients: true, run: func(c *trial) {
			c.serve(c.driver, registration{Path: c.dir + "/listeners/a", Value: "0.0.0.0:9001"})
		}},
		{name: "a forbidden path", oldClients: true, run: func(c *trial) {
			r := c.instance("secret")
			_, err := c.driver.register(r)
			c.expect(err, denied)
			c.equal(c.exists(r.Path) || c.exists(unlistedPath(r)), false)
		}},
	}
}

func drainCases() []ruleCase {
	const noDrains = "the library drains only its own servers"
	cases := []ruleCase{
		{name: "drain and undrain", oldClients: true, run: func(c *trial) {
			a, b := c.twoServers()
			c.ok(c.driver.drain(proto.DrainRequest{Paths: []string{a.Path}}))
			c.expectListed(b)
			c.ok(c.driver.drain(undrainOf(a)))
			c.expectListed(a, b)
		}},
		{name: "a host", oldClients: true, run: func(c *trial) {
			a, b := c.twoServers()
			c.ok(c.driver.drain(proto.DrainRequest{Host: c.host}))
			c.expectListed(b)
			c.ok(c.driver.drain(proto.DrainRequest{Host: c.host, End: true}))
			c.expectListed(a, b)
		}},
		{name: "the last instance", oldClients: true, run: func(c *trial) {
			a, b := c.twoServers()
			c.ok(c.driver.drain(proto.DrainRequest{Paths: []string{a.Path}}))
			c.expect(c.driver.drain(proto.DrainRequest{Paths: []string{b.Path}}), lastInstance)
			c.expect(c.driver.drain(proto.DrainRequest{Host: c.host + "1"}), lastInstance)
			c.expectListed(b)
			c.ok(c.driver.drain(proto.DrainRequest{Paths: []string{b.Path}, Force: true}))
			c.expectListed()
		}},
		{name: "a name that has just left needs no flag", run: func(c *trial) {
			crashed, last := c.instance("a"), c.instance("b")
			c.ok(c.serve(c.curl(), crashed).stop())
			c.serve(c.curl(), last)
			c.await("the server is gone", func() bool { return !c.exists(crashed.Path) })
			c.ok(c.driver.drain(proto.DrainRequest{Paths: []string{crashed.Path}}))
			c.awaitUnlisted(c.start(c.curl(), crashed), crashed, "drained")
			c.expectListed(last)
		}},
		{name: "no flag turns two guards off", run: func(c *trial) {
			last, unknown := c.instance("a"), c.instance("typo")
			c.serve(c.curl(), last)
			c.expect(c.driver.drain(proto.DrainRequest{Paths: []string{unknown.Path}, Force: true}), unknownInstance)
			c.expect(c.driver.drain(proto.DrainRequest{Paths: []string{last.Path}, New: true}), lastInstance)
			c.ok(c.driver.drain(proto.DrainRequest{Paths: []string{unknown.Path}, New: true}))
			c.awaitUnlisted(c.start(c.curl(), unknown), unknown, "drained")
			c.expectListed(last)
		}},
		{name: "a user that may only read the service", oldClients: true, run: func(c *trial) {
			a, b := c.twoServers()
			reader := c.driverAs(c.addUser("read "+c.service+"/**", "write "+c.dir+"/**"))
			c.expect(reader.drain(drainOf(a)), denied)
			c.expect(reader.drain(proto.DrainRequest{Host: c.host}), denied)
			c.expectListed(a, b)
		}},
	}
	for i := range cases {
		cases[i].unable = unable{viaPython: noDrains, viaTypeScript: noDrains}
		cases[i].oldNodes = leftOut
	}
	return append(cases, ruleCase{name: "a name without a server", unable: cases[0].unable, run: func(c *trial) {
		r := c.instance("a")
		c.ok(c.driver.drain(proto.DrainRequest{Paths: []string{r.Path}, New: true}))
		c.equal(c.exists("/ctl/drained"+r.Path), true)
	}})
}

// instance returns a server of the trial's service at the trial's host.
func (c *trial) instance(name string) registration {
	return registration{Path: c.service + "/" + name, Value: c.host + ":80"}
}

// checkedInstance returns an instance whose check fails until setHealth changes that.
func (c *trial) checkedInstance(name string) (r registration, setHealth func(passes bool)) {
	r = c.instance(name)
	r.HealthFile = filepath.Join(c.TempDir(), "healthy")
	return r, func(passes bool) {
		if passes {
			c.ok(os.WriteFile(r.HealthFile, nil, 0o600))
		} else {
			c.ok(os.Remove(r.HealthFile))
		}
	}
}

func drainOf(r registration) proto.DrainRequest {
	return proto.DrainRequest{Paths: []string{r.Path}, Force: true}
}

func undrainOf(r registration) proto.DrainRequest {
	return proto.DrainRequest{Paths: []string{r.Path}, End: true}
}

// unlistedPath returns the file that says why a server is not listed.
func unlistedPath(r registration) string { return "/ctl/unhealthy" + r.Path }

// start registers a server.
func (c *trial) start(d driver, r registration) server {
	c.Helper()
	s, err := d.register(r)
	c.ok(err)
	return s
}

// serve registers a server, and waits until it is listed.
func (c *trial) serve(d driver, r registration) server {
	c.Helper()
	s := c.start(d, r)
	c.awaitListed(s, r)
	return s
}

// twoServers lists a server at the trial's host, and one at another host. They use the Go library, because the
// command of the latest release waits for a server to react to its drain.
func (c *trial) twoServers() (a, b registration) {
	c.Helper()
	a, b = c.instance("a"), c.instance("b")
	b.Value = c.host + "1:80"
	d := newGoDriver(c.ctx, c.T, c.oncall)
	c.serve(d, a)
	c.serve(d, b)
	return a, b
}

// owner returns the session that has a server's listed file, or "".
func (c *trial) owner(r registration) string { return c.value("/ctl/link" + r.Path) }

// awaitListed waits until callers see a server. It tends s meanwhile, unless s is nil.
func (c *trial) awaitListed(s server, r registration) {
	c.Helper()
	c.awaitFiles(s, r, func(listed, why string) bool { return listed == r.Value && why == "" })
}

// awaitUnlisted waits until a server is unlisted for a reason that contains some words.
func (c *trial) awaitUnlisted(s server, r registration, words string) {
	c.Helper()
	c.awaitFiles(s, r, func(listed, why string) bool { return listed == "" && strings.Contains(why, words) })
}

func (c *trial) awaitFiles(s server, r registration, fit func(listed, why string) bool) {
	c.Helper()
	awaitEqual(c, func() (string, error) {
		if s != nil {
			c.ok(s.tend())
		}
		if listed, why := c.value(r.Path), c.value(unlistedPath(r)); !fit(listed, why) {
			return "the value " + listed + ", and the reason " + why, nil
		}
		return "the expected state", nil
	}, "the expected state")
}

// expectListed checks that callers see exactly these servers now.
func (c *trial) expectListed(servers ...registration) {
	c.Helper()
	var got, want []string
	for f, err := range c.admin.Walk(c.ctx, c.service+"/*") {
		c.ok(err)
		got = append(got, f.Path)
	}
	for _, r := range servers {
		want = append(want, r.Path)
	}
	c.equal(got, want)
}

// expectNeverListed checks that callers do not see a server for a moment while a function runs.
func (c *trial) expectNeverListed(r registration, during func()) {
	c.Helper()
	from := c.treeRev()
	during()
	for ev, err := range c.admin.PastChanges(c.ctx, r.Path+"*", from, c.treeRev()) {
		c.ok(err)
		c.Fatalf("%s has changed to %q", ev.Path, ev.Value)
	}
}
