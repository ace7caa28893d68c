package rules

// The node reads the value of an instance, and says which instances are active. The expected fields are those of
// "Addresses, weights and standbys" in doc/service-reference.md.
func instanceCases() []ruleCase {
	// at returns the instance for the value 10.0.0.1:80, or for JSON with that host and port.
	at := func(name string, priority, weight int, isStandby bool) instance {
		return instance{name, "10.0.0.1:80", "10.0.0.1", 80, priority, weight, nil, isStandby}
	}
	with := func(keys string) string { return `{"host":"10.0.0.1","port":80,` + keys + "}" }
	lists := func(values map[string]string, want ...instance) func(*trial) {
		return func(c *trial) {
			c.change(c.setInstances(values)...)
			awaitEqual(c, c.discover(), want)
		}
	}
	return []ruleCase{
		{name: "addresses", oldClients: true, run: lists(map[string]string{
			"a": "10.0.0.1:80", "b": "10.0.0.1:80\n", "c": "[2001:db8::1]:80", "d": "DB1.example.com:5432",
		},
			at("a", 0, 1, false), at("b", 0, 1, false),
			instance{Name: "c", Address: "[2001:db8::1]:80", Host: "2001:db8::1", Port: 80, Weight: 1},
			instance{Name: "d", Address: "db1.example.com:5432", Host: "db1.example.com", Port: 5432, Weight: 1},
		)},
		{name: "an address without a port", oldClients: true, run: lists(map[string]string{"a": "10.0.0.1"},
			instance{Name: "a", Address: "10.0.0.1", Host: "10.0.0.1", Weight: 1},
		)},
		{name: "JSON", oldClients: true, run: lists(map[string]string{
			"a": with(`"weight":2,"priority":3,"tags":["eu","ssd"]`),
			"b": `{"host":"10.0.0.1","port":"80","weight":"5","priority":"3"}`,
			"c": with(`"priority":3,"version":{"unknown":true}`),
		},
			instance{"a", "10.0.0.1:80", "10.0.0.1", 80, 3, 2, []string{"eu", "ssd"}, false}, at("b", 3, 5, false), at("c", 3, 1, false),
		)},
		{name: "unusable values", oldClients: true, run: lists(map[string]string{
			"a": "not an address", "b": "0.0.0.0:80", "c": `{"port":80}`, "d": "10.0.0.1:99999", "e": "", "f": with(`"priority":7`),
		},
			at("f", 7, 1, false),
		)},
		{name: "a higher priority is a standby", oldClients: true, run: lists(map[string]string{
			"a": with(`"priority":10`), "b": with(`"priority":2`), "c": with(`"priority":2,"weight":9`),
		},
			at("a", 10, 1, true), at("b", 2, 1, false), at("c", 2, 9, false),
		)},
		{name: "weight 0 is a standby", oldClients: true, run: lists(map[string]string{"a": with(`"weight":0`), "b": "10.0.0.1:80"},
			at("a", 0, 0, true), at("b", 0, 1, false),
		)},
		{name: "weight 0 comes before a higher priority", oldClients: true, run: lists(map[string]string{
			"a": with(`"weight":0`), "b": with(`"weight":0`), "c": with(`"priority":1`),
		},
			at("a", 0, 0, false), at("b", 0, 0, false), at("c", 1, 1, true),
		)},
		{name: "a forbidden instance makes no standbys", oldClients: true, run: lists(map[string]string{
			"a": with(`"priority":10`), "secret": "10.0.0.1:80",
		},
			at("a", 10, 1, false),
		)},

		{name: "changes", oldClients: true, run: func(c *trial) {
			instances := c.discover()
			awaitEqual(c, instances, nil)
			c.change(c.setInstances(map[string]string{"a": "10.0.0.1:80", "b": with(`"priority":10`)})...)
			awaitEqual(c, instances, []instance{at("a", 0, 1, false), at("b", 10, 1, true)})
			c.change(set(c.service+"/a", with(`"priority":20,"weight":4`)))
			awaitEqual(c, instances, []instance{at("a", 20, 4, true), at("b", 10, 1, false)})
			c.change(set(c.service+"/b", "0.0.0.0:80"))
			awaitEqual(c, instances, []instance{at("a", 20, 4, false)})
			c.change(del(c.service + "/a"))
			awaitEqual(c, instances, nil)
		}},
		{name: "a drain activates the standby", oldClients: true, oldNodes: leftOut, run: func(c *trial) {
			first := registration{Path: c.service + "/a", Value: "10.0.0.1:80"}
			c.serve(c.curl(), first)
			c.serve(c.curl(), registration{Path: c.service + "/b", Value: with(`"priority":10`)})
			instances := c.discover()
			both := []instance{at("a", 0, 1, false), at("b", 10, 1, true)}
			awaitEqual(c, instances, both)
			c.ok(c.curl().drain(drainOf(first)))
			awaitEqual(c, instances, []instance{at("b", 10, 1, false)})
			c.ok(c.curl().drain(undrainOf(first)))
			awaitEqual(c, instances, both)
		}},
	}
}

// setInstances returns the steps that write files of the trial's service, by name.
func (c *trial) setInstances(values map[string]string) (steps []step) {
	for name, value := range values {
		steps = append(steps, set(c.service+"/"+name, value))
	}
	return steps
}

// discover follows the trial's service with its driver.
func (c *trial) discover() func() ([]instance, error) {
	c.Helper()
	instances, err := c.driver.discover(c.service)
	c.ok(err)
	return instances
}
