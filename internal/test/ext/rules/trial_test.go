package rules

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
)

// A ruleCase is a row of a table.
type ruleCase struct {
	name   string
	unable unable
	run    func(c *trial)

	oldClients bool // the command and the libraries of the latest release pass the case, too
	oldNodes   atOldNodes
}

// unable names the drivers that cannot express a case, each with the reason.
type unable map[string]string

// atOldNodes says what a case expects of this release's clients at a node of the latest release.
type atOldNodes int

const (
	worksOrRefuses atOldNodes = iota // the driver passes, or a call fails with the step to take
	works                            // the driver passes, because it needs nothing new
	leftOut                          // the case itself needs a new node, for its setup or for the exact error
)

// A trial is the run of one case with one driver. Its methods end the test if they fail.
type trial struct {
	*testing.T
	*site
	ctx context.Context

	via    string // the name of the driver
	driver driver // acts as site.user

	// No other trial uses these.
	name    string // of the trial's service, and of its user if it adds one
	dir     string // for files and locks
	service string // the service's directory
	host    string // the host in the addresses of the service's servers; nothing connects to it

	mayRefuse bool // a call may fail because the nodes are too old
}

var trials atomic.Int32

func (s *site) newTrial(ctx context.Context, t *testing.T, one ruleCase, via string) *trial {
	n := trials.Add(1)
	c := &trial{T: t, site: s, ctx: ctx, via: via, name: fmt.Sprint("t", n), host: fmt.Sprintf("10.%d.%d.1", n/256, n%256)}
	c.dir, c.service = "/rules/"+c.name, "/services/"+c.name
	c.mayRefuse = s.hasOldNodes && one.oldNodes == worksOrRefuses
	c.driver = c.driverAs(s.user)
	return c
}

// driverAs returns another client of the trial's driver.
func (c *trial) driverAs(l login) driver {
	d := c.drivers[c.via](c.ctx, c.T, l)
	if c.hasOldNodes {
		return driverAtOldNode{d, c}
	}
	return d
}

// expect checks that err is a refusal with the code, or nil if code is "". If a node is too old for the call,
// and the error says what to do, the trial ends there.
func (c *trial) expect(err error, code string, about ...any) {
	c.Helper()
	if c.mayRefuse && codeOf(err) == oldNodes {
		require.Contains(c, err.Error(), upgradeStep)
		c.Skip("it fails with the step to take:", err)
	}
	if codeOf(err) != code {
		c.Fatalf("got the error %v, want the code %q %v", err, code, about)
	}
}

// ok checks that a call has succeeded.
func (c *trial) ok(err error, about ...any) {
	c.Helper()
	c.expect(err, "", about...)
}

func (c *trial) equal(got, want any, about ...any) {
	c.Helper()
	if !reflect.DeepEqual(got, want) {
		c.Fatalf("got %+v, want %+v %v", got, want, about)
	}
}

// await waits until a condition holds.
func (c *trial) await(what string, holds func() bool) {
	c.Helper()
	poll.Limit(*patience).Until(c, what, holds)
}

// awaitEqual waits until read returns want.
func awaitEqual[T any](c *trial, read func() (T, error), want T) {
	c.Helper()
	poll.Limit(*patience).UntilNil(c, fmt.Sprintf("%+v", want), func() error {
		got, err := read()
		c.ok(err)
		if fmt.Sprintf("%+v", got) != fmt.Sprintf("%+v", want) { // a nil slice equals an empty one
			return fmt.Errorf("got %+v", got)
		}
		return nil
	})
}

// change commits steps as the administrator, and returns their revision.
func (c *trial) change(steps ...step) int64 {
	c.Helper()
	rev, err := c.admin.Commit(c.ctx, toTxn(steps))
	c.ok(err)
	return rev
}

// file reads a file as the administrator. Its Rev is client.Missing if there is none.
func (c *trial) file(path string) client.File {
	c.Helper()
	f, _, err := c.admin.GetFile(c.ctx, path)
	c.ok(err, path)
	return f
}

func (c *trial) value(path string) string {
	c.Helper()
	return string(c.file(path).Value)
}

func (c *trial) exists(path string) bool {
	c.Helper()
	return c.file(path).Rev != client.Missing
}

// addUser adds a user of the trial's own. It returns its login at the drivers' node.
func (c *trial) addUser(rules ...string) login {
	c.Helper()
	user, err := c.cluster.AddUser(c.ctx, c.name, rules...)
	c.ok(err)
	return c.loginAt(len(c.cluster.Machines)-1, user)
}

// addRule adds a rule to the user of addUser. It returns a function that takes the rule back.
func (c *trial) addRule(rule string) (undo func()) {
	c.Helper()
	path := rights.FilePath(c.name)
	before := c.value(path)
	c.change(set(path, strings.TrimSpace(before)+"\n"+rule+"\n"))
	return func() { c.change(set(path, before)) }
}
