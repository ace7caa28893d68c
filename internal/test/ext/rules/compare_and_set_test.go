package rules

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/require"
)

// A write with a revision fails if its file was written or deleted after that revision.
func compareAndSetCases() []ruleCase {
	const deleted, forgotten = "the file was deleted", "the revision has left the history"
	return []ruleCase{
		{name: "unchanged", oldClients: true, run: history{before: "set"}.check},
		{name: "unchanged since a revision of the tree", oldClients: true, run: history{before: "set", rev: ofTree}.check},
		{name: "written", oldClients: true, run: history{before: "set", after: "set", fails: true}.check},
		{name: "written after a revision of the tree", oldClients: true,
			run: history{before: "set", rev: ofTree, after: "set", fails: true}.check},
		{name: "deleted", oldClients: true, run: history{before: "set", after: "del", fails: true, detail: deleted}.check},
		{name: "deleted after a revision of the tree", oldClients: true,
			run: history{before: "set", rev: ofTree, after: "del", fails: true, detail: deleted}.check},
		{name: "deleted and created again", oldClients: true, run: history{before: "set", after: "del set", fails: true}.check},
		{name: "deleted at the revision", oldClients: true, run: history{before: "set del"}.check},
		{name: "deleted before the revision", oldClients: true, run: history{before: "set del", rev: ofTree}.check},
		{name: "never there", oldClients: true, run: history{rev: ofTree}.check},
		{name: "created", oldClients: true, run: history{rev: ofTree, after: "set", fails: true}.check},
		{name: "came and went", run: history{rev: ofTree, after: "set del", fails: true, detail: deleted}.check},
		{name: "missing since a forgotten revision", oldClients: true,
			run: history{rev: beforeHistory, fails: true, detail: forgotten}.check},

		{name: "the revisions 0 and -1", oldClients: true, oldNodes: works, run: func(c *trial) {
			path := c.dir + "/file"
			c.ok(c.driver.write(newWrite(alone, set(path, "first").since(client.Missing))))
			c.expect(c.driver.write(newWrite(alone, set(path, "second").since(client.Missing))), mismatch)
			c.ok(c.driver.write(newWrite(alone, set(path, "third"))))
			c.ok(c.driver.write(newWrite(alone, del(path))))
			c.ok(c.driver.write(newWrite(asTxn, set(path, "fourth").since(client.Missing))), "0 ignores a deletion")
			c.equal(c.value(path), "fourth")
		}},

		{name: "20 creations", oldClients: true, run: func(c *trial) {
			steps := setsOf(c.dir, 20, c.treeRev())
			c.ok(c.driver.write(newWrite(asTxn, steps...)))
			c.equal(c.file(steps[0].Path).Rev, c.file(steps[19].Path).Rev)
			c.equal(c.value(steps[19].Path), "new")
		}},
		{name: "20 creations of which one came and went", run: func(c *trial) {
			steps := setsOf(c.dir, 20, c.treeRev())
			c.change(set(steps[12].Path, "old"))
			c.change(del(steps[12].Path))
			c.expectBlame(c.driver.write(newWrite(asTxn, steps...)), 13)
			c.equal(c.exists(steps[0].Path), false)
		}},
		{name: "512 steps", oldClients: true, run: func(c *trial) {
			rev := c.change(setsOf(c.dir, 512, client.Missing)...)
			steps := setsOf(c.dir, 512, rev)
			c.ok(c.driver.write(newWrite(asTxn, steps...)))
			require.Less(c, rev, c.file(steps[511].Path).Rev)
		}},
		{name: "512 steps of which the last file is deleted", oldClients: true, run: func(c *trial) {
			rev := c.change(setsOf(c.dir, 512, client.Missing)...)
			steps := setsOf(c.dir, 512, rev)
			c.change(del(steps[511].Path))
			c.expectBlame(c.driver.write(newWrite(asTxn, steps...)), 512)
			c.equal(c.file(steps[0].Path).Rev, rev)
			c.equal(c.exists(steps[511].Path), false)
		}},

		{name: "the second claim of a job", oldClients: true, run: func(c *trial) {
			job := c.dir + "/job"
			claim := newWrite(alone, del(job).since(c.change(set(job, "work"))))
			c.ok(c.driverAs(c.oncall).write(claim))
			c.expect(c.driver.write(claim), mismatch)
		}},
		{name: "claims at the same time", oldClients: true, run: func(c *trial) {
			job := c.dir + "/job"
			rev := c.change(set(job, "work"))
			workers := []driver{c.driver, c.driverAs(c.oncall), c.driverAs(c.user), c.driverAs(c.oncall)}
			results := make([]error, len(workers))
			var claims sync.WaitGroup
			for i, worker := range workers {
				claim := newWrite(asTxn, del(job).since(rev), set(fmt.Sprint(c.dir, "/claimed/", i), "yes"))
				claims.Go(func() { results[i] = worker.write(claim) })
			}
			claims.Wait()

			winner := slices.Index(results, nil)
			for i, err := range results {
				if i != winner {
					c.expectBlame(err, 1)
				}
				c.equal(c.exists(fmt.Sprint(c.dir, "/claimed/", i)), i == winner, results)
			}
			c.equal(c.exists(job), false, results)
		}},

		{name: "the blame for the first of two deleted files", oldClients: true, run: func(c *trial) {
			steps := setsOf(c.dir, 4, c.change(setsOf(c.dir, 4, client.Missing)...))
			c.change(del(steps[1].Path), del(steps[3].Path))
			c.expectBlame(c.driver.write(newWrite(asTxn, steps...)), 2)
		}},
		{name: "the blame for a written file before a deleted one", oldClients: true, run: func(c *trial) {
			steps := setsOf(c.dir, 4, c.change(setsOf(c.dir, 4, client.Missing)...))
			c.change(set(steps[1].Path, "newer"), del(steps[3].Path))
			c.expectBlame(c.driver.write(newWrite(asTxn, steps...)), 2)
		}},
		// An old node checks for deletions after all steps, so it blames the later of the two failed steps.
		{name: "the blame for a deleted file before a written one", oldNodes: leftOut, run: func(c *trial) {
			steps := setsOf(c.dir, 4, c.change(setsOf(c.dir, 4, client.Missing)...))
			c.change(del(steps[1].Path), set(steps[3].Path, "newer"))
			c.expectBlame(c.driver.write(newWrite(asTxn, steps...)), 2)
		}},

		{name: "a forbidden file reveals no deletion", oldClients: true, run: func(c *trial) {
			gone, never := c.dir+"/gone/secret", c.dir+"/never/secret"
			rev := c.change(set(gone, "old"))
			c.change(del(gone))
			for _, path := range []string{gone, never} {
				c.expect(c.driver.write(newWrite(alone, set(path, "new").since(rev))), denied, path)
				full := append(setsOf(c.dir, 511, client.Clobber), set(path, "new").since(rev))
				c.expect(c.driver.write(newWrite(asTxn, full...)), denied, path, "in 512 steps")
			}
		}},
	}
}

// history is what happens to a file before a compare-and-set.
type history struct {
	before string // the changes before the revision is taken, as in "set del"
	rev    revisionKind
	after  string

	fails  bool
	detail string // a part of the error's text
}

type revisionKind int

const (
	ofLastChange  revisionKind = iota // of the file
	ofTree                            // a later one
	beforeHistory                     // one that no node has
)

// check gives several files that history, and writes each in another way.
func (h history) check(c *trial) {
	ways := []struct {
		name string
		form form
		op   string
	}{{"set", alone, "set"}, {"ttl", withTTL, "set"}, {"del", alone, "del"}, {"set-step", asTxn, "set"}, {"del-step", asTxn, "del"}}
	left := "" // the value after the history
	apply := func(ops string) (rev int64) {
		for op := range strings.FieldsSeq(ops) {
			left = map[string]string{"set": "old"}[op]
			var steps []step
			for _, way := range ways {
				steps = append(steps, step{op, c.dir + "/" + way.name, client.Clobber, left})
			}
			rev = c.change(steps...)
		}
		return rev
	}
	rev := apply(h.before)
	switch h.rev {
	case ofTree:
		rev = c.treeRev()
	case beforeHistory:
		rev = 1
	}
	apply(h.after)

	for _, way := range ways {
		path, value := c.dir+"/"+way.name, map[string]string{"set": "new"}[way.op]
		w := newWrite(way.form, step{way.op, path, rev, value})
		if way.form == asTxn {
			w.Steps = []step{set(path+".other", "new"), w.Steps[0], absent(c.dir + "/none")}
		}
		switch err := c.driver.write(w); {
		case !h.fails:
			c.ok(err, way.name)
		case way.form == asTxn:
			c.expectBlame(err, 2)
			fallthrough
		default:
			c.expect(err, mismatch, way.name)
			if !c.hasOldClients && !c.hasOldNodes {
				require.Contains(c, err.Error(), h.detail, way.name)
			}
			value = left
		}
		c.equal(c.value(path), value, way.name)
		c.equal(c.exists(path+".other"), way.form == asTxn && !h.fails, way.name)
	}
}

// treeRev returns a new revision of the tree, at which no file of the case changes.
func (c *trial) treeRev() int64 { return c.change(set(c.dir+"/elsewhere", "any")) }

// setsOf returns steps that set n files below dir, each with the revision rev.
func setsOf(dir string, n int, rev int64) (steps []step) {
	for i := range n {
		steps = append(steps, set(fmt.Sprint(dir, "/files/", i), "new").since(rev))
	}
	return steps
}

var stepNumber = regexp.MustCompile(`step \d+`)

// expectBlame checks that err is a mismatch which names one step, counted from 1.
func (c *trial) expectBlame(err error, step int) {
	c.Helper()
	c.expect(err, mismatch)
	c.equal(slices.Compact(stepNumber.FindAllString(err.Error(), -1)), []string{fmt.Sprint("step ", step)}, err)
}
