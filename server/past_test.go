package server

import (
	"context"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/past/pasttest"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func (q *ask) past() *ask             { yes := true; q.m.Past = &yes; return q }
func (q *ask) time(at time.Time) *ask { ms := at.UnixMilli(); q.m.Time = &ms; return q }

// newPast returns a node that keeps two changes of many. Revision 2 sets /a/x to "old", and
// revision 3 sets /b.
func newPast(t *testing.T, begun time.Time) *pasttest.Node {
	n := pasttest.NewNode(t, 2)
	n.First = 2
	n.Set(begun, "/a/x", "old")
	n.Set(begun, "/b", "old")
	for i := range 7 {
		n.Set(begun.Add(time.Duration(i+1)*time.Minute), "/a/x", "new")
	}
	return n
}

// A client that asks for it can read what the history no longer has. Others get the same error as
// ever.
func TestPastReads(t *testing.T) {
	noon := time.Date(2026, 10, 1, 12, 0, 0, 0, time.UTC)
	p := newPast(t, noon)
	h := start(t, func(cfg *Config) { cfg.Store, cfg.Past = p.Store, past.New(p.Store, p) })
	c := dial(t, h)
	for _, tt := range []struct {
		ask  *ask
		want []string
	}{
		{a(get).path("/a/x").rev(3), []string{"flags 3 TOO_LATE"}},
		{a(get).path("/a/x").rev(3).past(), []string{`flags 3 rev 2 value "old"`}},
		{a(get).path("/a/x").rev(3).past().full(), []string{`flags 3 rev 2 value "old" created 2 writes 1 at 3`}},
		{a(proto.Request_STAT).path("/a").rev(3).past(), []string{"flags 3 rev -2 len 1"}},
		{
			a(proto.Request_GETDIR).path("/").rev(3).past(),
			[]string{"flags 1 path a", "flags 1 path b", "flags 1 path ctl", "flags 2"},
		},
		{
			a(proto.Request_WALK).path("/a/*").rev(3).past(),
			[]string{`flags 5 rev 2 path /a/x value "old" created 2 writes 1`, "flags 2"},
		},
		{a(get).path("/a/x").rev(9).past(), []string{`flags 3 rev 9 value "new"`}},
		{a(get).path("/a/x").past(), []string{`flags 3 rev 10 value "new"`}},
		{a(proto.Request_REV).path("/a").past(), []string{"flags 3 rev 10 at 10"}},
		{a(proto.Request_REV).path("/b").past(), []string{"flags 3 rev 3 at 3"}},
		{a(proto.Request_REV).path("/c").past(), []string{"flags 3 NOENT"}},
		{a(proto.Request_REV).path("/b"), []string{"flags 3 rev 10"}},
		{a(proto.Request_REV).time(noon.Add(30 * time.Second)), []string{"flags 3 rev 3 at 3"}},
		{a(proto.Request_REV).time(noon.Add(time.Hour)).local(), []string{"flags 3 rev 10 at 10"}},
		{a(proto.Request_REV).time(noon.Add(-time.Hour)),
			[]string{
				"flags 3 TOO_LATE (2026-10-01T11:00:00Z is before the history of this node, which begins at 2026-10-01T12:06:00Z; the journal begins at 2026-10-01T12:00:00Z)",
			}},
	} {
		c.send(tt.ask)
		for _, want := range tt.want {
			c.expect(want)
		}
	}
}

// A full node reads old files in parts. A walk has all of them, and GET recognizes a directory.
func TestPastOfFullNode(t *testing.T) {
	p := newPast(t, time.Now())
	p.SetMaxBytes(1)
	c := dial(t, start(t, func(cfg *Config) { cfg.Store, cfg.Past = p.Store, past.New(p.Store, p) }))
	const first, second = `flags 5 rev 2 path /a/x value "old" created 2 writes 1`,
		`flags 5 rev 3 path /b value "old" created 3 writes 1`
	const format = `flags 5 rev 1 path /ctl/format value "1"`
	for _, tt := range []struct {
		ask  *ask
		want []string
	}{
		{a(proto.Request_WALK).path("/**"), []string{first, second, format, "flags 2"}},
		{a(proto.Request_WALK).path("/**").offset(1).limit(1), []string{second, "flags 2"}},
		{a(proto.Request_WALK).path("/**").limit(1), []string{first, "flags 2"}},
		{a(get).path("/"), []string{"flags 3 ISDIR"}},
		{a(proto.Request_STAT).path("/"), []string{"flags 3 OTHER (" + past.ErrLarge.Error() + ")"}},
	} {
		c.send(tt.ask.rev(3).past())
		for _, want := range tt.want {
			c.expect(want)
		}
	}
}

// silentJournal does not answer before it is released.
type silentJournal struct {
	*pasttest.Node
	answers chan struct{}
}

func (j silentJournal) Files(ctx context.Context, w past.Wanted, yield func(store.File) bool) (string, error) {
	select {
	case <-j.answers:
	case <-ctx.Done():
	}
	return j.Node.Files(ctx, w, yield)
}

// Other requests of a connection do not wait for the journal, however many reads do.
func TestOthersDoNotWaitForTheJournal(t *testing.T) {
	p := newPast(t, time.Now())
	j := silentJournal{p, make(chan struct{})}
	h := start(t, func(cfg *Config) { cfg.Store, cfg.Past = p.Store, past.New(p.Store, j) })
	c := dial(t, h)
	for i := range int32(10) {
		c.send(a(get).tag(i).path("/a/x").rev(3).past())
	}

	for range 20 {
		c.send(a(proto.Request_WALK).path("/a/*").rev(9))
		c.expect(`flags 5 rev 9 path /a/x value "new" created 2 writes 7`)
		c.expect("flags 2")
	}

	c.send(a(proto.Request_CANCEL).tag(20).otherTag(5))
	c.expect("tag 20 flags 3")
	close(j.answers)
	for range 9 {
		assert.Equal(t, "old", string(c.recv().Value))
	}
}

// The present rules of a user hold for the past. The journal has no work for reads that they
// forbid.
func TestPastOfUsers(t *testing.T) {
	p := newPast(t, time.Now())
	secret, err := rights.NewSecret("1", plainSecret)
	assert.Equal(t, nil, err)
	p.Set(time.Now(), rights.FilePath("u"), secret.String()+"\nread /b\n")
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	h := start(t, func(cfg *Config) {
		cfg.Store, cfg.Past, cfg.Secrets = p.Store, past.New(p.Store, p), secrets
		cfg.Node.Users().Change(nil, p.View)
	})
	c := dial(t, h)
	c.send(a(proto.Request_REV).time(time.Now()))
	c.expect("flags 3 OTHER (permission denied)")
	c.send(a(present).value("u:" + plainSecret))
	c.expect("flags 3")

	for _, q := range []*ask{
		a(get).path("/a/x"),
		a(proto.Request_GETDIR).path("/a"),
		a(proto.Request_WALK).path("/a/*"),
		a(proto.Request_REV).path("/a"),
	} {
		c.send(q.rev(3).past())
		c.expect("flags 3 OTHER (permission denied)")
	}

	assert.Equal(t, int32(0), p.Asked.Load())
	c.send(a(get).path("/b").rev(3).past())
	c.expect(`flags 3 rev 3 value "old"`)
	c.send(a(proto.Request_WALK).path("/*").rev(3).past())
	c.expect(`flags 5 rev 3 path /b value "old" created 3 writes 1`)
	c.expect("flags 2")
}

// The journal of a node can be ahead of the majority. Its changes are shown when they are durable.
func TestPastThatIsNotDurable(t *testing.T) {
	p := newPast(t, time.Now())
	p.Set(time.Now(), ctl.Journals, "J")
	p.Set(time.Now(), ctl.Durable, ctl.DurableOn)
	disks := durable.New(p.Store, func(store.View) durable.Rule {
		return func(saved map[string]int64) int64 { return saved["n"] }
	})
	disks.ReadLimit = time.Millisecond
	c := dial(t, start(t, func(cfg *Config) { cfg.Store, cfg.Past, nodeOf(cfg).Disks = p.Store, past.New(p.Store, p), disks }))

	c.send(a(get).path("/a/x").rev(2).past())
	c.expect("flags 3 OTHER (no quorum)")
	disks.NoteSaved("n", 2)
	c.send(a(get).path("/a/x").rev(2).past())
	assert.Equal(t, "old", string(c.recv().Value))
}
