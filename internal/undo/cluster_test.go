package undo

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/past/pasttest"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// testCluster runs the commands of undoCases on a store with a clock, and is their Source. The first
// write of a case has revision 3.
type testCluster struct {
	t       *testing.T
	node    *pasttest.Node
	now     time.Time
	revs    []int64 // has the revision after each command
	remarks string  // are those of the last undo

	user          string // the user of the present command
	isInterrupted bool   // the present command writes only its first file

	hasReadUnrelated atomic.Bool
}

func (c *testCluster) author() string { return c.user + "@10.0.0.1" }

func newTestCluster(t *testing.T) *testCluster {
	c := &testCluster{t: t, node: pasttest.NewNode(t, 1000), now: time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)}
	c.node.Set(c.now, "/unrelated", "")
	return c
}

// run executes one of these commands. N is the position of an earlier command, from 1. The user
// is ann, unless "bob" precedes the command. After "interrupted", a command writes only its first file.
//
//	put PATH VALUE [TTL], add-ttl PATH TTL, rm PATH..., mv FROM TO, import DIR NAME=VALUE...
//	wait TIME       files expire
//	outage TIME     no file expires
//	undo N          as undo -change
//	undo-from N     as undo -user, for command N and all later ones
//	undo-path PATH  as undo PATH
func (c *testCluster) run(words []string) {
	c.user, c.isInterrupted = "ann", false
	switch words[0] {
	case "bob":
		c.user, words = "bob", words[1:]
	case "interrupted":
		c.isInterrupted, words = true, words[1:]
	}

	ctx, args, now := c.t.Context(), words[1:], c.node.View().Applied()
	switch words[0] {
	case "put":
		want := plain(args[1])
		if len(args) > 2 {
			want.Lifetime = c.parseTime(args[2])
		}
		c.commit(c.author(), Mark{}, []Change{{Path: args[0], Is: c.readTree()[args[0]], Want: want}})
	case "add-ttl":
		link := plain(string(ctl.FormatLifetime(c.parseTime(args[1]))))
		c.commit(c.author(), Mark{}, []Change{{Path: ctl.Links + args[0], Want: link}})
	case "rm":
		c.deleteFiles(c.author(), func(path string, _ File) bool { return slices.Contains(args, path) })
	case "mv":
		move := Transfer{From: args[0], To: args[1], Move: true, Overwrite: true}
		p, _, err := move.Plan(ctx, c, now)
		assert.Equal(c.t, nil, err)
		c.commit(c.author(), move.Mark(), p.Changes)
	case "import":
		c.importFiles(args[0], args[1:])
	case "wait":
		c.now = c.now.Add(c.parseTime(args[0]))
		c.deleteFiles("", func(_ string, f File) bool {
			return f.Lifetime > 0 && c.now.Sub(origin.Of(f.Fields).Time) >= f.Lifetime
		})
	case "outage":
		c.now = c.now.Add(c.parseTime(args[0]))
	case "undo":
		c.reachGoals(WithoutSelected(ctx, c, []string{"/"}, now, Selector{Rev: c.revOfCommand(args[0])}))
	case "undo-from":
		c.reachGoals(WithoutSelected(ctx, c, []string{"/"}, now, Selector{Author: "ann", From: c.revOfCommand(args[0])}))
	case "undo-path":
		c.reachGoals(BeforeLastChange(ctx, c, args, now, c.user))
	default:
		c.t.Fatal("unknown command", words)
	}
	c.revs = append(c.revs, c.node.View().Applied())
}

func (c *testCluster) importFiles(dir string, files []string) {
	merge := Merge{Root: dir, Files: make(Tree), Overwrite: true}
	for _, file := range files {
		name, value, _ := strings.Cut(file, "=")
		merge.Files[dir+"/"+name] = plain(value)
	}
	g := &Goal{Root: dir}
	assert.Equal(c.t, nil, g.ReadPresent(c.t.Context(), c, c.node.View().Applied()))
	p, err := merge.Plan(g.Is)
	assert.Equal(c.t, nil, err)
	mark, err := NewMark(Import, dir, files).Resume(c.t.Context(), c, []*Goal{g}, c.user)
	assert.Equal(c.t, nil, err)
	c.commit(c.author(), mark, p.Changes)
}

func (c *testCluster) parseTime(text string) time.Duration {
	d, err := time.ParseDuration(text)
	assert.Equal(c.t, nil, err)
	return d
}

func (c *testCluster) revOfCommand(position string) int64 {
	n, err := strconv.Atoi(position)
	assert.Equal(c.t, nil, err)
	return c.revs[n-1]
}

func (c *testCluster) deleteFiles(author string, selects func(string, File) bool) {
	var changes []Change
	for path, f := range c.readTree() {
		if selects(path, f) {
			changes = append(changes, Change{Path: path, Is: f})
		}
	}
	c.commit(author, Mark{}, changes)
}

func (c *testCluster) reachGoals(goals []*Goal, err error) {
	assert.Equal(c.t, nil, err)
	p, err := PlanOf(goals...)
	assert.Equal(c.t, nil, err)
	assert.Equal(c.t, nil, p.KeepMovesWhole(c.t.Context(), c, goals))
	mark, _ := MarkOf(goals)
	c.commit(c.author(), mark, p.Changes)
	c.remarks = strings.Join(goals[0].Remarks, "\n")
}

// commit writes some changes with the fields that a client and its node would give them.
func (c *testCluster) commit(author string, m Mark, changes []Change) {
	if len(changes) == 0 {
		return
	}
	begun, parts := c.node.View().Applied(), Split(m.Kind, changes, Limits())
	if c.isInterrupted {
		parts = [][]Change{parts[0][:1]}
	}
	for n, part := range parts {
		mark := m.ForPart(begun, n == 0, n == len(parts)-1 && !c.isInterrupted).ForChanges(part)
		steps := slices.Concat(Steps(part, Limits())...)
		for i, step := range steps {
			if !step.Kind.IsCheck() {
				fields := (&origin.Origin{Time: c.now, Author: author}).AppendFields(nil)
				steps[i].Fields = origin.AppendTag(origin.AppendNote(fields, mark.Note(step.Path)), mark.Tag())
			}
		}
		mutation, err := store.EncodeTxn(steps)
		assert.Equal(c.t, nil, err)
		c.node.CommitMutation(mutation)
	}
}

// readTree returns the present files of the case. It does not count for hasReadUnrelated.
func (c *testCluster) readTree() Tree {
	tree, err := ReadTree(c.t.Context(), &testCluster{node: c.node}, "/", c.node.View().Applied())
	assert.Equal(c.t, nil, err)
	delete(tree, "/unrelated")
	return tree
}

// describeTree returns the present files with their TTLs, as in "/a=1 /b=2,6s".
func (c *testCluster) describeTree() string {
	var texts []string
	tree := c.readTree()
	for _, path := range slices.Sorted(maps.Keys(tree)) {
		text := path + "=" + string(tree[path].Value)
		if ttl := tree[path].Lifetime; ttl > 0 {
			text += "," + ttl.String()
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, " ")
}

func (c *testCluster) RevOf(_ context.Context, path string, at int64) (int64, error) {
	v, err := c.node.At(at)
	if err != nil {
		return 0, err
	}
	_, rev := v.Get(path)
	return rev, nil
}

func (c *testCluster) Files(_ context.Context, glob string, at int64) (Tree, error) {
	v, err := c.node.At(at)
	if err != nil {
		return nil, err
	}
	tree := make(Tree)
	v.Search(store.Search{Glob: store.MustCompileGlob(glob)}, func(f *store.File) bool {
		tree[f.Path] = File{Value: f.Value, Rev: f.Rev, Created: f.Created, Fields: f.Fields}
		return true
	})
	if tree["/unrelated"].Exists() {
		c.hasReadUnrelated.Store(true)
	}
	return tree, nil
}

func (*testCluster) ListsSessions(context.Context) bool { return false }

func (*testCluster) FirstKept(context.Context) int64 { return 0 }

func (c *testCluster) Now(context.Context) time.Time { return c.now }

func (c *testCluster) LastChange(ctx context.Context, path string) (int64, error) {
	return past.New(c.node.Store, c.node).LastChange(ctx, path, nil)
}

func (c *testCluster) Log(ctx context.Context, root string, f proto.LogFilter) (*proto.LogPage, error) {
	return past.New(c.node.Store, c.node).Log(ctx, past.LogQuery{Path: root, LogFilter: f}, nil)
}

func (c *testCluster) History(_ context.Context, glob string, from, upTo int64) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for _, ev := range c.node.View().Log(store.MustCompileGlob(glob), store.Glob{}, upTo+1, 1000, 1000).Events {
			if ev.Seqn < from || !yield(Event{Path: ev.Path, Rev: ev.Seqn, Fields: ev.Fields, Del: ev.Del}, nil) {
				return
			}
		}
	}
}
