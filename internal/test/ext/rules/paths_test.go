package rules

// A path without wildcards stands for itself and all files below it, whatever exists at the start. A watch never
// goes on after it has hidden a change that its user may now read.
func pathCases() []ruleCase {
	const noMirror = "a program without a library lists the files again by itself"
	return []ruleCase{
		{name: "empty at the start", run: func(c *trial) {
			jobs := c.dir + "/jobs"
			next := c.watch(jobs, 0)
			c.expectEvents(next, c.play(set(jobs+"/1", "a"), set(jobs+"/deep/2", "b"), del(jobs+"/1")))
		}},
		{name: "a directory at the start", oldClients: true, run: func(c *trial) {
			jobs := c.dir + "/jobs"
			c.change(set(jobs+"/1", "a"))
			next := c.watch(jobs, 0)
			c.expectEvents(next, c.play(del(jobs+"/1"), set(jobs+"/2", "b")))
		}},
		{name: "a file at the start", oldClients: true, run: func(c *trial) {
			file := c.dir + "/file"
			c.change(set(file, "a"))
			next := c.watch(file, 0)
			c.expectEvents(next, c.play(set(file, "b"), del(file), set(file, "c")))
		}},
		{name: "a file becomes a directory and a file again", run: func(c *trial) {
			path := c.dir + "/x"
			c.change(set(path, "a"))
			next := c.watch(path, 0)
			c.expectEvents(next, c.play(del(path), set(path+"/y", "b"), del(path+"/y"), set(path, "c")))
		}},
		{name: "a directory becomes a file and a directory again", run: func(c *trial) {
			path := c.dir + "/x"
			c.change(set(path+"/y", "a"))
			next := c.watch(path, 0)
			c.expectEvents(next, c.play(del(path+"/y"), set(path, "b"), del(path), set(path+"/z", "c")))
		}},
		{name: "from the past", run: func(c *trial) {
			path := c.dir + "/x"
			past := c.play(set(path+"/y", "a"), del(path+"/y"), set(path, "b"), del(path))
			next := c.watch(path, past[0].Rev)
			c.expectEvents(next, append(past, c.play(set(path+"/z", "c"))...))
		}},
		{name: "siblings with the same prefix", run: func(c *trial) {
			jobs := c.dir + "/jobs"
			next := c.watch(jobs, 0)
			c.change(set(jobs+"2", "a"), set(jobs+"-old/1", "b"), set(jobs+".d/1", "c"), set(c.dir+"/job", "d"))
			c.expectEvents(next, c.play(set(jobs+"/1", "e")))
		}},
		{name: "a glob keeps its meaning", oldClients: true, oldNodes: works, run: func(c *trial) {
			jobs := c.dir + "/jobs"
			next := c.watch(jobs+"/*", 0)
			c.change(set(jobs+"/deep/1", "a"))
			c.expectEvents(next, c.play(set(jobs+"/2", "b")))
			c.expectWalk(jobs+"/*", jobs+"/2")
		}},
		{name: "a directory above the user's permission", run: func(c *trial) {
			next, err := c.driverAs(c.addUser("read "+c.dir+"/open/**")).watch(c.dir, 0)
			c.ok(err)
			c.change(set(c.dir+"/closed/1", "a"))
			c.expectEvents(next, c.play(set(c.dir+"/open/1", "b")))
		}},
		{name: "a forbidden file below the path", run: func(c *trial) {
			jobs := c.dir + "/jobs"
			next := c.watch(jobs, 0)
			c.change(set(jobs+"/secret", "a"))
			c.expectEvents(next, c.play(set(jobs+"/1", "b")))
			c.expectWalk(jobs, jobs+"/1")
		}},
		{name: "a forbidden path", run: func(c *trial) {
			next, err := c.driver.watch(c.dir+"/jobs/secret", 0)
			c.expectEnd(next, err, denied)
		}},

		{name: "walks", oldClients: true, run: func(c *trial) {
			jobs := c.dir + "/jobs"
			c.change(set(jobs+"/1", "a"), set(jobs+"/deep/2", "b"), set(jobs+"2", "c"), set(jobs+"-old/1", "d"))
			c.expectWalk(jobs, jobs+"/1", jobs+"/deep/2")
			c.expectWalk(jobs+"/1", jobs+"/1")
			c.expectWalk(jobs + "/none")
		}},
		{name: "a mirror that is empty at the start", run: func(c *trial) {
			path := c.dir + "/x"
			paths, err := c.driver.mirror(path)
			c.ok(err)
			c.change(set(path+"/1", "a"), set(path+"2", "b"))
			awaitEqual(c, paths, []string{path + "/1"})
			c.play(del(path+"/1"), set(path, "c"))
			awaitEqual(c, paths, []string{path})
		}},

		{name: "a brief denial ends the watch", run: func(c *trial) {
			next, err := c.driverAs(c.addUser("read "+c.dir+"/**")).watch(c.dir+"/**", 0)
			c.ok(err)
			c.expectEvents(next, c.play(set(c.dir+"/first", "a")))
			c.changeWhileDenied(c.dir + "/db")
			c.change(set(c.dir+"/last", "b"))
			c.expectEnd(next, nil, rightsChanged)
		}},
		{name: "a watch cannot resume before a brief denial", run: func(c *trial) {
			reader := c.driverAs(c.addUser("read " + c.dir + "/**"))
			from := c.treeRev() + 1
			c.changeWhileDenied(c.dir + "/db")
			next, err := reader.watch(c.dir+"/**", from)
			c.expectEnd(next, err, rightsChanged)
		}},
		{name: "a rule for other files ends no watch", oldClients: true, oldNodes: works, run: func(c *trial) {
			next, err := c.driverAs(c.addUser("read "+c.dir+"/**")).watch(c.dir+"/jobs/**", 0)
			c.ok(err)
			c.changeWhileDenied(c.dir + "/db")
			c.expectEvents(next, c.play(set(c.dir+"/jobs/1", "a")))
		}},
		{name: "a mirror heals after a brief denial", oldClients: true, oldNodes: works,
			unable: unable{viaTCP: noMirror, viaHTTP: noMirror},
			run: func(c *trial) {
				paths, err := c.driverAs(c.addUser("read " + c.dir + "/**")).mirror(c.dir + "/**")
				c.ok(err)
				c.changeWhileDenied(c.dir + "/db")
				c.change(set(c.dir+"/last", "a"))
				awaitEqual(c, paths, []string{c.dir + "/db", c.dir + "/last"})
			}},
	}
}

// watch begins a watch with the trial's driver. A watch from now on can begin a little earlier if its node lags, so
// the result leaves out the changes from before the call.
func (c *trial) watch(path string, from int64) func() (event, error) {
	c.Helper()
	before := c.treeRev()
	next, err := c.driver.watch(path, from)
	c.ok(err)
	return func() (event, error) {
		for {
			if ev, err := next(); err != nil || from != 0 || ev.Rev > before {
				return ev, err
			}
		}
	}
}

// play commits the steps one by one, and returns their events.
func (c *trial) play(steps ...step) (events []event) {
	c.Helper()
	for _, s := range steps {
		events = append(events, event{s.Op, s.Path, c.change(s)})
	}
	return events
}

// changeWhileDenied writes a file while the user of addUser may not read it.
func (c *trial) changeWhileDenied(path string) {
	c.Helper()
	undo := c.addRule("none " + path)
	c.change(set(path, "new"))
	undo()
}

// expectEvents checks the next events of a watch.
func (c *trial) expectEvents(next func() (event, error), events []event) {
	c.Helper()
	for _, want := range events {
		got, err := next()
		c.ok(err, "in place of", want)
		c.equal(got, want)
	}
}

// expectEnd checks that a watch fails before its next event. err is the result of its start.
func (c *trial) expectEnd(next func() (event, error), err error, code string) {
	c.Helper()
	var got event
	if err == nil {
		got, err = next()
	}
	c.expect(err, code, got)
}

func (c *trial) expectWalk(path string, want ...string) {
	c.Helper()
	got, err := c.driver.walk(path)
	c.ok(err)
	c.equal(append([]string(nil), got...), want, path)
}
