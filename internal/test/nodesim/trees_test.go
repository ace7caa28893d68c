package nodesim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/difflog"
	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/proto"
)

// closeAndCheck closes a world that run has not made, and fails if a node has reported a difference.
func (w *world) closeAndCheck(t *testing.T) {
	w.close()
	if err := checkDigests(w.log.String(), nil); err != nil {
		t.Error(err)
	}
}

// flipped is a cluster whose node on a has a flipped bit in its memory.
type flipped struct{ *rivals }

const flippedFile, rightValue, wrongValue = "/sim/flipped", "good", "food"

func TestDifferingTree(t *testing.T) {
	for name, script := range map[string]func(flipped){
		"is named until its node restarts": func(c flipped) {
			time.Sleep(20 * time.Second)
			c.expectReports("abc", "a", "")
			c.doSteps(restarted("a")...)
			time.Sleep(5 * time.Second)
			c.expectReports("abc", "", "")
			c.expectValue("abc", rightValue)
		},
		"does not outvote a journal": func(c flipped) {
			c.doSteps(delayLinks.on("c").by(200 * time.Millisecond))
			c.doSteps(restarted("b")...)
			c.expectValue("bc", rightValue)
			c.expect(strings.Contains(c.log.String(), "so it asks the other members"), "the far member was not needed")
		},
		"does not replace a journal that is ahead": func(c flipped) {
			a, b := c.hosts['a'], c.hosts['b']
			c.net.SetRoute(c.hosts['c'].net, a.net, memnet.Route{Way: 800 * time.Millisecond})
			c.net.Cut(b.net, a.net)
			time.Sleep(3 * time.Second)
			c.must(c.ask(b, func(ctx context.Context, at *client.Client) error {
				rev, err := at.Durable().Set(ctx, "/sim/last", client.Clobber, nil)
				c.expect(err != nil || a.tree.Load().View().Applied() < rev, "a is not behind")
				return err
			}))
			c.doSteps(cutPower.on("b"))
			c.net.Reconnect()
			c.doSteps(start.on("b"), seconds(2), reconnect.on(""), expectWhole.on(""), seconds(20))
			c.expectValue("bc", rightValue)
		},
		"does not reach an empty disk": func(c flipped) {
			time.Sleep(20 * time.Second)
			c.doSteps(emptyDisk.on("b"), start.on("b"), expectWhole.on(""))
			c.expectValue("bc", rightValue)
		},
		"is not confirmed by a copy": func(c flipped) {
			c.doSteps(emptyDisk.on("b"), seconds(20), start.on("b"), expectWhole.on(""), seconds(5))
			log := c.log.String()
			c.expect(len(matches(log, `(b/doozerd .* odd=\[\])`)) > 0, "the copy knows of no tie")
			c.expect(matches(log, `( odd="\[\{)`) == nil, "a node is named")
			_, err := c.write(flippedFile, rightValue)
			c.must(err)
			time.Sleep(20 * time.Second)
			c.expectReports("abc", "", "")
		},
		"wins without a second opinion": func(c flipped) {
			c.doSteps(kill.on("b"), cutLink.on("bc"), start.on("b"), seconds(12), reconnect.on(""), expectWhole.on(""))
			c.expectValue("b", wrongValue)
			c.expectSavedTree('b')
			c.doSteps(restarted("cb")...)
			c.expectSavedTree('c')
			c.expectReports("abc", "", "b")
			for report, err := range c.admin.Walk(c.t.Context(), ctl.Unconfirmed+"/*") {
				c.must(err)
				c.must(c.admin.Del(c.t.Context(), report.Path, client.Clobber))
			}
			time.Sleep(time.Second)
			c.expectReports("abc", "", "")
		},
		"destroys no tree on a full disk": func(c flipped) {
			c.refuseFile('b', "disputed", syscall.ENOSPC)
			c.doSteps(kill.on("b"), cutLink.on("bc"), start.on("b"), seconds(12))
			why := c.hosts['b'].lastProblem()
			c.expect(strings.Contains(why, "cannot note that its tree differs"), "b does not wait for its disk: "+why)

			// The next node finds a journal that does not count, so it compares nothing.
			c.refuseFile('b', "discarded-", syscall.ENOSPC)
			c.doSteps(seconds(5), cutPower.on("b"), heal.on("b"), expectWhole.on(""))
			c.expectSavedTree('b')
			_, err := c.hosts['b'].disk.Start().Stat(journalDir + "/disputed")
			c.expect(errors.Is(err, os.ErrNotExist), "the tree stays disputed")
		},
		"wins at a node without write access": func(c flipped) {
			c.refuseFile('b', "disputed", syscall.EROFS)
			c.doSteps(kill.on("b"), cutLink.on("bc"), start.on("b"), seconds(12))
			c.expectSavedTree('b')
		},
		"in the newest journal stops no recovery": func(c flipped) {
			c.doSteps(pauseJournal.on("b"), mark.on(""), cutPower.on("abc"), forgeJournal.on("a"), start.on("ab"),
				expectServing.on("ab"))
			time.Sleep(time.Second)
			c.expectReports("ab", "", "b")
			c.expectSavedTree('b')
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runFlipped(t, script) })
		})
	}
}

func runFlipped(t *testing.T, script func(flipped)) {
	time.Sleep(time.Until(firstDay))
	c := flipped{&rivals{world: newWorld(on(layout{members: 3, ledger: true}), 0), t: t}}
	defer c.close()
	defer func() {
		if t.Failed() {
			t.Log(c.log)
		}
	}()
	c.must(c.begin())
	c.load.close()
	_, err := c.write(flippedFile, rightValue)
	c.must(err)
	time.Sleep(5 * time.Second) // the first comparison is over, and the second one is far

	value, _ := c.hosts['a'].tree.Load().View().Get(flippedFile)
	copy(value, wrongValue)
	script(c)
	c.expect(difflog.Find(c.log.String()) != "", "no log has the difference")
}

// refuseFile lets the disk of a host fail to create the files with some text in their names.
func (c flipped) refuseFile(host rune, text string, err error) {
	c.hosts[host].disk.Intercept(func(call memdisk.Call) error {
		if call.Op == memdisk.Create && strings.Contains(call.Path, text) {
			return err
		}
		return nil
	})
}

func (c flipped) expectValue(hosts, want string) {
	c.t.Helper()
	for _, name := range hosts {
		value, _ := c.hosts[name].tree.Load().View().Get(flippedFile)
		c.expect(string(value) == want, fmt.Sprintf("%c has the value %q; want %q", name, value, want))
	}
}

// expectReports checks which hosts the nodes on some hosts name in their status.
func (c flipped) expectReports(hosts, odd, unconfirmed string) {
	c.t.Helper()
	names := func(nodes []proto.NodeName, want string) bool {
		return slices.EqualFunc(nodes, []rune(want), func(n proto.NodeName, h rune) bool { return n.Addr == addrOf(h) })
	}
	for _, name := range hosts {
		c.must(c.ask(c.hosts[name], func(ctx context.Context, cl *client.Client) error {
			st, err := cl.Status(ctx)
			if err != nil {
				return err
			}
			if s := st.Trees; !names(s.Odd, odd) || !names(s.Unconfirmed, unconfirmed) || s.Disputed != nil {
				return fmt.Errorf("%c reports the trees as %+v", name, s)
			}
			return nil
		}))
	}
}

func (c flipped) expectSavedTree(name rune) {
	c.t.Helper()
	saved := matches(c.log.String(), string(name)+`/journal .* file=(\S*discarded-\S+)`)
	c.expect(len(slices.Compact(saved)) == 1, fmt.Sprint("want one saved tree, got ", saved))
	c.must(c.hosts[name].withJournal(func(d journal.Disk, _ *journal.Archive) error {
		b, err := d.FS().ReadFile(saved[0])
		c.must(err)
		path := filepath.Join(c.t.TempDir(), "saved.snap")
		c.must(os.WriteFile(path, b, 0o600))
		tree, err := journal.LoadSnapshot(path)
		c.must(err)
		c.expect(string(tree.Files[flippedFile].Value) == rightValue, "the saved tree lacks the value")
		return nil
	}))
}
