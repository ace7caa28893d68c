package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

const (
	txn      = proto.Request_TXN
	stepOf   = proto.Step_CHECK
	stepSet  = proto.Step_SET
	stepDel  = proto.Step_DEL
	tooSteps = "OTHER (a transaction has 1 to 512 steps)"
)

func TestTxn(t *testing.T) {
	h := startFilled(t) // at 7
	c := dial(t, h)
	many := a(txn)
	for i := range proto.MaxSteps + 1 {
		many.step(stepSet, fmt.Sprint("/m", i), 0, "")
	}

	half := strings.Repeat("x", proto.MaxValue/2)
	for _, r := range []row{
		one("all",
			a(txn).step(stepOf, "/a", 5, "").step(stepSet, "/a", 5, "x").step(stepDel, "/d/x", -1, "").step(stepSet,
				"/t/u",
				0, "y"), "flags 3 rev 8"),
		one("one revision", a(get).path("/t/u"), `flags 3 rev 8 value "y"`),
		one("or nothing", a(txn).step(stepSet, "/b", 0, "").step(stepOf, "/a", 7, ""), "flags 3 REV_MISMATCH (step 2)"),
		one("nothing happened", a(get).path("/b"), "flags 3 rev 0"),
		one("its failure used a revision", a(get).path("/ctl/err"), `flags 3 rev 9 value "step 2: rev mismatch"`),
		one("a check of nothing", a(txn).step(stepOf, "/b", 0, ""), "flags 3 rev 10"),
		one("a check is exact", a(txn).step(stepOf, "/a", 9, ""), "flags 3 REV_MISMATCH (step 1)"),
		one("a check of what is there", a(txn).step(stepOf, "/a", -1, ""), "flags 3 rev 12"),
		one("of what is not", a(txn).step(stepOf, "/b", -1, ""), "flags 3 REV_MISMATCH (step 1)"),
		one("of a directory", a(txn).step(stepOf, "/d", 0, ""), "flags 3 ISDIR (step 1)"),
		one("a set compares as SET does", a(txn).step(stepSet, "/a", 9, ""), "flags 3 rev 15"),
		one("below a file", a(txn).step(stepSet, "/a/b", 0, ""), "flags 3 NOTDIR (step 1)"),
		one("below a file of its own", a(txn).step(stepSet, "/x/y", 0, "").step(stepSet, "/x", 0, ""),
			"flags 3 NOTDIR (step 1)"),
		one("twice", a(txn).step(stepSet, "/x", 0, "").step(stepDel, "/x", 0, ""),
			"flags 3 OTHER (step 2: bad step: the path is written twice)"),
		one("bad path", a(txn).step(stepSet, "/x", 0, "").step(stepSet, "x", 0, ""), "flags 3 BAD_PATH (step 2)"),
		one("a check of rev below -1", a(txn).step(stepOf, "/x", -2, ""),
			"flags 3 OTHER (step 1: bad step: revision -2)"),
		one("a deletion with a value", a(txn).step(stepDel, "/x", 0, "v"), "flags 3 OTHER (step 1: bad step)"),
		one("no steps", a(txn), "flags 3 "+tooSteps),
		one("too many", many, "flags 3 "+tooSteps),
		one("too large", a(txn).step(stepSet, "/x", 0, half).step(stepSet, "/y", 0, half+"x"),
			"flags 3 OTHER (value too large)"),
		one("a set at rev below -1", a(txn).step(stepSet, "/x", -2, ""), "flags 3 REV_MISMATCH (step 1)"),
		one("as large as without a format", a(txn).step(stepSet, "/x", 0, half[:store.MaxValueOfFormat0/2]).step(stepSet, "/y",
			0, half[:store.MaxValueOfFormat0/2]), "flags 3 rev 18"),
	} {
		t.Run(r.name, func(t *testing.T) {
			c.tb = t
			c.send(r.ask)
			c.expect(r.want...)
		})
	}

	for want, forget := range map[string]func(*proto.Step){
		"kind": func(st *proto.Step) { st.Kind = nil },
		"path": func(st *proto.Step) { st.Path = nil },
		"rev":  func(st *proto.Step) { st.Rev = nil },
	} {
		q := a(txn).step(stepOf, "/a", 0, "")
		forget(q.m.Steps[0])
		c.send(q)
		c.expect("flags 3 MISSING_ARG (step 1: " + want + ")")
	}
}

func TestTxnOfRanges(t *testing.T) {
	const compare, compareRange, delRange = proto.Step_COMPARE, proto.Step_COMPARE_RANGE, proto.Step_DEL_RANGE
	h := startFilled(t) // at 7
	c := dial(t, h)
	half := strings.Repeat("x", proto.MaxValue/2)
	for _, r := range []row{
		one("the format", a(write).path("/ctl/format").rev(-1).value("1"), "flags 3 rev 8"),
		one("a new file", a(write).path("/n").rev(0).value("n"), "flags 3 rev 9"),
		one("written again", a(write).path("/n").rev(9).value("m"), "flags 3 rev 10"),
		one("its creation", a(walk).path("/n").offset(0), `flags 4 rev 10 path /n value "m" created 9 writes 2`),
		one("in an event", a(wait).path("/n").rev(9), `flags 4 rev 9 path /n value "n" created 9 writes 1`),
		one("unknown", a(walk).path("/a").offset(0), `flags 4 rev 5 path /a value "three"`),
		one("created at 9", a(txn).step(compare, "/n", 9, "").compare(proto.Step_CREATED, 2), "flags 3 rev 11"),
		one("written once", a(txn).step(compare, "/n", 1, "").compare(proto.Step_WRITES, 2),
			"flags 3 REV_MISMATCH (step 1)"),
		one("a higher value", a(txn).step(compare, "/n", 0, "l").compare(proto.Step_VALUE, 4), "flags 3 rev 13"),
		one("no property", a(txn).step(compare, "/n", 0, "").compare(258, 2),
			"flags 3 OTHER (step 1: bad step: bad comparison)"),
		one("all of a directory", a(txn).step(compareRange, "/d", 6, "").compare(proto.Step_REV, 3), "flags 3 rev 14"),
		one("not all", a(txn).step(compareRange, "/d", 5, "").compare(proto.Step_REV, 3),
			"flags 3 REV_MISMATCH (step 1)"),
		one("a newer file", a(txn).step(delRange, "/d", 5, ""), "flags 3 REV_MISMATCH (step 1)"),
		one("below /ctl", a(txn).step(delRange, "/ctl", -1, ""), "flags 3 OTHER (step 1: bad step)"),
		one("delete all", a(txn).step(delRange, "/d", 6, ""), "flags 3 rev 17"),
		one("all are gone", a(stat).path("/d"), "flags 3 rev 0 len 0"),
		one("a link", a(write).path("/ctl/link/n").rev(0).value("s"), "flags 3 rev 18"),
		one("a file without it", a(txn).step(stepSet, "/n", -1, ""), "flags 3 rev 19"),
		one("the link is left", a(get).path("/ctl/link/n"), `flags 3 rev 18 value "s"`),
		one("a persistent file", a(txn).step(proto.Step_SET_PERSISTENT, "/n", -1, ""), "flags 3 rev 20"),
		one("no link is left", a(get).path("/ctl/link/n"), "flags 3 rev 0"),
		one("in a directory", a(txn).step(proto.Step_SET_PERSISTENT, "/n/m", -1, ""), "flags 3 NOTDIR (step 1)"),
		one("as large as can be", a(txn).step(stepSet, "/x", 0, half).step(stepSet, "/y", 0, half), "flags 3 rev 22"),
		one("unknown kind", a(txn).step(8, "/d", 6, ""), "flags 3 OTHER (step 1: bad step: kind 8)"),
	} {
		t.Run(r.name, func(t *testing.T) {
			c.tb = t
			c.send(r.ask)
			c.expect(r.want...)
		})
	}
}

// A watch gets the changes of a transaction together, with a flag on all but the last one.
//
// Promise: transactions-arrive-together
func TestTxnIsWatchedAsOne(t *testing.T) {
	h := startFilled(t) // at 7
	c := dial(t, h)
	c.send(a(watch).tag(1).path("/d/**").rev(8))
	c.send(a(txn).tag(2).step(stepSet, "/a", -1, "").step(stepSet, "/d/v", 0, "v").step(stepSet, "/d/w", 0,
		"w").step(stepDel, "/d/x",
		-1, "").step(stepSet, "/e",
		0, ""))

	var changes []string
	for range 4 {
		if r := c.recv(); r.GetTag() == 1 {
			changes = append(changes, show(r))
		}
	}

	want := []string{
		`tag 1 flags 21 rev 8 path /d/v value "v"`,
		`tag 1 flags 21 rev 8 path /d/w value "w"`,
		"tag 1 flags 9 rev 8 path /d/x",
	}
	if !slices.Equal(want, changes) {
		t.Error(changes)
	}
	c.send(a(wait).tag(3).path("/d/?").rev(8))
	c.expect(`tag 3 flags 4 rev 8 path /d/v value "v"`)
}

// everyFile returns the files that a WALK in the form of 2011 finds at a revision, by path; -1:
// now.
func (c *client) everyFile(glob string, at int64) map[string]string {
	c.tb.Helper()
	files := make(map[string]string)
	q := a(walk).path(glob)
	if at >= 0 {
		q.rev(at)
	}

	c.send(q)
	for {
		r := c.recv()
		if r.GetFlags()&done != 0 {
			if r.ErrCode != nil {
				c.tb.Fatal(show(r))
			}
			return files
		}
		files[r.GetPath()] = fmt.Sprintf("%d %q", r.GetRev(), r.Value)
	}
}

// A transaction of one step has the same effect and error as the verb alone. Its response reveals
// nothing about the files.
func TestTxnDoesNoMoreThanItsVerbs(t *testing.T) {
	testenv.SkipIfRace(t)
	runOnce(t)
	long := "/" + strings.Repeat("x", 5000)
	large := strings.Repeat("x", store.MaxValue+1)
	for _, path := range []string{
		"/", "/a", "/a/below", "/d", "/d/x", "/new", "bad", "", "/x/", "/ctl/err", "/ctl/sess/s", long,
	} {
		for _, at := range []int64{-2, -1, 0, 2, 5, 1 << 40} {
			sameAlone(t, a(write).path(path).rev(at).value("v"), a(txn).step(stepSet, path, at, "v"))
			sameAlone(t, a(remove).path(path).rev(at), a(txn).step(stepDel, path, at, ""))
		}
		sameAlone(t, a(write).path(path).rev(-1).value(large), a(txn).step(stepSet, path, -1, large))
	}
}

// sameAlone checks that a request and a transaction with that one step have the same results in two
// equal stores.
func sameAlone(t *testing.T, verb, step *ask) {
	t.Helper()
	one, all := dial(t, startFilledWith(t, nil)), dial(t, startFilledWith(t, nil))
	one.send(verb)
	all.send(step)
	want, got := one.recv(), all.recv()
	what := fmt.Sprintf("%v %.20q at %d: %s, and in a transaction %s",
		verb.m.GetVerb(), verb.m.GetPath(), verb.m.GetRev(), show(want), show(got))
	assert.Equal(t, want.GetErrCode(), got.GetErrCode(), what)
	assert.T(t, got.Value == nil && got.Path == nil && got.Len == nil, what)
	for _, glob := range []string{"/*", "/d/**", "/ctl/sess/*"} { // /ctl/err differs: it has the number of the step
		assert.Equal(t, one.everyFile(glob, -1), all.everyFile(glob, -1), what)
	}
}

// A watch reports the same files as a WALK with the same glob: the changes between two revisions
// are the difference between the two walks.
func TestWatchShowsWhatReadsDo(t *testing.T) {
	h := start(t, nil)
	paths := []string{"/a", "/ab", "/b", "/d/a", "/d/ab", "/d/e/a", "/d-", "/ctl/x"}
	const last = 60
	for i := range last {
		path := paths[i*7%len(paths)]
		if i%5 == 4 {
			h.node.write(t, del(t, path))
		} else {
			h.node.write(t, set(t, path, fmt.Sprint(i)))
		}
	}

	for _, glob := range []string{
		"/a", "/a*", "/a**", "/a/**", "/*", "/?", "/d/*", "/d/**", "/**", "/**/a", "/d**", "/ctl/**", "/zz",
	} {
		c, reader := dial(t, h), dial(t, h)
		c.send(a(watch).tag(2).path(glob).rev(1))
		before := map[string]string{}
		for at := int64(1); at <= last; at++ {
			now := reader.everyFile(glob, at)
			for path, is := range now {
				if before[path] != is {
					r := c.recv()
					assert.Equal(t, []any{path, is, isSet | valid},
						[]any{r.GetPath(), fmt.Sprintf("%d %q", r.GetRev(), r.Value), r.GetFlags()}, glob)
				}
			}
			for path := range before {
				if now[path] == "" {
					r := c.recv()
					assert.Equal(t, []any{path, at, isDel | valid, 0},
						[]any{r.GetPath(), r.GetRev(), r.GetFlags(), len(r.Value)}, glob)
				}
			}
			before = now
		}
		c.rest()
	}
}
