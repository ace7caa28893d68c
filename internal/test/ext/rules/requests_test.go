package rules

import (
	"fmt"
	"regexp"
	"slices"
)

// A compare-and-set, the start of a watch, and a registration that has its session each take one request in each
// library.
func requestCases() []ruleCase {
	cases := []ruleCase{
		{name: "a write with the file's revision", run: takesOneRequest(func(c *trial, d driver, path string) {
			c.ok(d.write(newWrite(alone, set(path, "new").since(c.change(set(path, "old"))))))
		})},
		{name: "a creation at a revision of the tree", run: takesOneRequest(func(c *trial, d driver, path string) {
			c.ok(d.write(newWrite(alone, set(path, "new").since(c.treeRev()))))
		})},
		{name: "a lost claim", run: takesOneRequest(func(c *trial, d driver, path string) {
			rev := c.change(set(path, "work"))
			c.change(del(path))
			c.expect(d.write(newWrite(alone, del(path).since(rev))), mismatch)
		})},
		{name: "20 creations", run: takesOneRequest(func(c *trial, d driver, path string) {
			c.ok(d.write(newWrite(asTxn, setsOf(path, 20, c.treeRev())...)))
		})},
		{name: "the start of a watch", run: takesOneRequest(func(c *trial, d driver, path string) {
			next, err := d.watch(path, 0)
			c.ok(err)
			c.expectEvents(next, c.play(set(path+"/1", "a")))
		})},
		{name: "a registration", run: takesOneRequest(func(c *trial, d driver, path string) {
			c.serve(d, registration{Path: path + "/a", Value: c.host + ":80"})
		}, sessionRequests, watchRequests)},
	}
	const noLibrary = "the driver itself chooses its requests"
	for i := range cases {
		cases[i].oldNodes = leftOut
		cases[i].unable = unable{viaTCP: noLibrary, viaHTTP: noLibrary, viaCLI: "the command also reads, to warn of mistakes"}
	}
	return cases
}

// These patterns match the requests that a spy has recorded.
const (
	// upkeepRequests keep a connection alive, or belong to the driver: that for TypeScript reads /ctl/id.
	upkeepRequests = `^(ACCESS|SELF|PROGRESS|REV for a stamp|GET /v1/stamp|GET /v1/files/ctl/id)$`
	// sessionRequests begin and keep a session. Go's session sends REV before it reads its own file.
	sessionRequests = `/ctl/(sess|gone|lease)\b|/v1/sessions|^REV$`
	watchRequests   = `^(WATCH|FOLLOW|WAIT) |/v1/watch`
)

// takesOneRequest returns a case that counts the requests of a call, except for those that match a pattern. The
// call gets a new client behind a relay, and a path of its own.
//
// On a busy machine, a library can send a request again because the answer is late. So the lowest of several counts
// decides.
func takesOneRequest(call func(c *trial, d driver, path string), except ...string) func(*trial) {
	return func(c *trial) {
		var requests []string
		for attempt := range 5 {
			s := new(spy)
			d := c.driverAs(s.relay(c.T, c.user))
			c.ok(d.write(newWrite(alone, set(c.dir+"/connected", "yes"))))
			s.takeRequests()
			call(c, d, fmt.Sprint(c.dir, "/", attempt))

			requests = s.takeRequests()
			for _, pattern := range append([]string{upkeepRequests}, except...) {
				requests = slices.DeleteFunc(requests, regexp.MustCompile(pattern).MatchString)
			}
			if len(requests) == 1 {
				return
			}
		}
		c.Fatalf("the call takes %d requests: %q", len(requests), requests)
	}
}
