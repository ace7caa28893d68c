package servingtime

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// change sets a file some minutes before the present. With -1 it has no time.
type change struct {
	ago         time.Duration
	path, value string
}

// treeAfter applies changes, which get the revisions from 2 on.
func treeAfter(t *testing.T, now time.Time, changes []change) store.View {
	st, err := store.NewAt(store.Config{}, 0)
	assert.Equal(t, nil, err)
	for i, c := range append([]change{{-1, ctl.Format, "1"}}, changes...) {
		set := store.Step{Kind: store.Set, Path: c.path, Value: []byte(c.value), Rev: store.Clobber}
		if c.ago != -1 {
			set.Fields = (&origin.Origin{Time: now.Add(-c.ago * time.Minute)}).AppendFields(nil)
		}
		m, err := store.EncodeStep(&set)
		assert.Equal(t, nil, err)
		rev := int64(i + 1)
		assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: rev, Mutation: m}}, rev, nil))
	}
	return st.View()
}

func TestTimeLeft(t *testing.T) {
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	const link, slot, other = ctl.Links + "/f", ctl.Slots + "/0", ctl.Slots + "/1"
	for name, c := range map[string]struct {
		then []change // after the file got a lifetime of an hour, 50 minutes ago
		left time.Duration
	}{
		"one member has served since":   {[]change{{99, slot, "A"}, {5, other, "B"}}, 10},
		"a slot has no time":            {[]change{{-1, slot, "A"}}, 10},
		"the file is written again":     {[]change{{20, "/f", "v"}}, 40},
		"the link is written again":     {[]change{{30, link, "for 1h"}}, 30},
		"the write is ahead":            {[]change{{-5, "/f", "v"}}, 60},
		"the lifetime is over":          {[]change{{70, "/f", "v"}}, 0},
		"a restart without journals":    {[]change{{99, other, ""}, {5, slot, "A"}}, 55},
		"an outage after a checkpoint":  {[]change{{30, ctl.Served, "3 0\n3 1200000\n"}, {5, slot, "A"}}, 35},
		"a checkpoint after an outage":  {[]change{{5, slot, "A"}, {1, ctl.Served, "3 0\n4 1440000\n"}}, 35},
		"the checkpoints began later":   {[]change{{99, slot, "A"}, {1, ctl.Served, "4 0\n"}}, 10},
		"a write after the checkpoints": {[]change{{30, ctl.Served, "3 0\n3 1200000\n"}, {20, "/f", "v"}}, 40},
	} {
		v := treeAfter(t, now, append([]change{{50, link, "for 1h"}, {50, "/f", "v"}}, c.then...))
		_, rev := v.Get("/f")
		assert.Equal(t, Lifetime{time.Hour, c.left * time.Minute}, NewLifetimes(v, now).Of("/f", rev), name)
	}
}

func TestFilesWithoutLifetime(t *testing.T) {
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	session := ctl.Sessions + "/s"
	v := treeAfter(t, now, []change{
		{1, session, ""}, {1, ctl.Links + session, "for 1h"},
		{1, "/owned", ""}, {1, ctl.Links + "/owned", "s"},
		{-1, "/untimed", ""}, {-1, ctl.Links + "/untimed", "for 1h"},
		{1, "/dir/plain", ""}, {1, ctl.Links + "/dir", "for 1h"}, {1, ctl.Links + "/missing", "for 1h"},
		{1, "/limited", ""}, {1, ctl.Links + "/limited", "for 1h"},
	})
	all := NewLifetimes(v, now)
	for _, path := range []string{session, "/owned", "/untimed", "/dir/plain", "/dir", "/missing", "/"} {
		_, rev := v.Get(path)
		assert.Equal(t, Lifetime{}, all.Of(path, rev), path)
	}

	_, rev := v.Get("/limited")
	assert.Equal(t, Lifetime{time.Hour, 59 * time.Minute}, all.Of("/limited", rev))
	assert.Equal(t, Lifetime{}, all.Of("/limited", rev-1), "an earlier revision")
}
