package store

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestQuotaCountsLinksAndNotes(t *testing.T) {
	files := []string{
		"/a/x=", "/ctl/link/a/x=s", "/ctl/drained/a/x=why", "/ctl/link/ctl/drained/a/x=s", "/ctl/unhealthy/a/y=why",
		"/ctl/deleted/a/-=",
	}
	others := []string{"/ctl/drained/ab/x=", "/ctl/sess/a=", "/ctl/link/ctl/sess/a=", "/ctl/own/a/x="}
	var want int64
	for _, f := range files {
		want += int64(150 + len(f) - 1)
	}

	before := written(t, Config{}, "/ctl/quota/a=1MB")
	put(t, before, append(files, others...)...)
	after := written(t, Config{}, append(files, others...)...)
	put(t, after, "/ctl/quota/a=1MB")
	for _, s := range []*Store{before, after} {
		assert.Equal(t, want, counted(s, 1)[0].Used)
		for l := range s.now.Load().tree.countedQuotas {
			assert.Equal(t, want-(150+4)-(150+13+1), l.overhead)
		}
	}
}

// The directory /a and the store are both far above their limits.
func TestClaimsWhenFull(t *testing.T) {
	s := written(t, Config{MaxBytes: 1000}, "/a/large="+strings.Repeat("x", 500_000), "/a/x=10.0.0.1:80", "/ctl/link/a/x=s",
		"/ctl/unhealthy/a/sick=why", "/ctl/link/ctl/unhealthy/a/sick=s", "/ctl/sess/s=0 label", "/ctl/sess/own=0",
		"/ctl/link/ctl/sess/own=for 9s", "/ctl/drained/a/stopped=why", "/ctl/quota/a=1000")
	counted(s, 1)
	set := func(path string, size int) Step {
		return Step{Kind: Set, Path: path, Value: make([]byte, size), Rev: Clobber}
	}
	setText := func(path, text string) Step { return Step{Kind: Set, Path: path, Value: []byte(text), Rev: Clobber} }
	remove := func(path string) Step { return Step{Kind: Del, Path: path, Rev: Clobber} }
	names := [...]string{ForData: "data", ForLarge: "large", ForNote: "note", ForSession: "session", ForInstance: "instance"}

	for i, c := range []struct {
		steps []Step
		want  string // each claim's directory and purpose, with "!" if it does not fit
	}{
		{[]Step{set("/a/new", 0)}, "/ data!, /a data!"},
		{[]Step{set("/ctl/link/a/large", 1)}, "/ data!, /a data!"},
		{[]Step{remove("/a/x"), set("/a/y", 11), set("/ctl/link/a/y", 1)}, ""},
		{[]Step{{Kind: DelRange, Path: "/a", From: "x", To: "y"}, set("/a/y", 11), set("/ctl/link/a/y", 1)}, ""},
		{[]Step{set("/ctl/drained/a/x", 800)}, "/ instance, /a instance"},
		{[]Step{set("/ctl/drained/a/sick", 800), set("/ctl/link/ctl/drained/a/sick", 8)}, "/ instance, /a instance"},
		{[]Step{remove("/a/x"), set("/ctl/unhealthy/a/x", 500), set("/ctl/link/ctl/unhealthy/a/x", 1)}, "/ instance, /a instance"},
		{[]Step{set("/ctl/unhealthy/a/stopped", 24), set("/ctl/link/ctl/unhealthy/a/stopped", 1)}, "/ instance, /a instance"},
		{[]Step{set("/ctl/drained/a/none", 800)}, "/ note, /a note"},
		{[]Step{set("/ctl/drained/a/x", 10_000)}, "/ large!, /a large!"},
		{[]Step{remove("/ctl/unhealthy/a/sick"), set("/a/sick", 0)}, "/ data!, /a data!"},
		{[]Step{set("/ctl/deleted/a/-", 0)}, "/ note, /a note"},
		{[]Step{set("/ctl/sess/new", 200), set("/ctl/link/ctl/sess/new", 8)}, "/ session"},
		{[]Step{set("/ctl/sess/new", 200_000)}, "/ session!"},
		{[]Step{setText("/ctl/sess/s", "1800000000000000000 label")}, ""},
		{[]Step{setText("/ctl/sess/s", "0 longer label")}, "/ session"},
		{[]Step{set("/ctl/sess/s", 200_000)}, "/ session!"},
		{[]Step{set("/ctl/link/ctl/sess/s", 8)}, "/ instance"},
		{[]Step{set("/ctl/link/ctl/sess/own", 8)}, ""},
		{[]Step{set("/ctl/quota/b", 4), set("/ctl/user/u", 9000), set("/ctl/node/N/applied", 9), set("/ctl/served", 99_000)}, ""},
		{[]Step{set("/ctl/ns/other/N", 100)}, "/ instance"},
		{[]Step{set("/ctl/own", 100)}, "/ note"},
		{[]Step{set("/ctl/backup/b", 100_000)}, "/ large!"},
	} {
		m, err := EncodeTxn(c.steps)
		assert.Equal(t, nil, err)
		var got []string
		for _, claim := range s.Claims(m) {
			text := fmt.Sprint(claim.Dir, " ", names[claim.For])
			if claim.Adds > claim.Room {
				text += "!"
			}
			got = append(got, text)
		}
		assert.Equal(t, c.want, strings.Join(got, ", "), i)
	}
}

// An instance returns to a directory that only the marks of other instances have filled.
func TestMarksKeepNoInstanceOut(t *testing.T) {
	s := written(t, Config{}, "/ctl/unhealthy/a/x=why", "/ctl/drained/a/y="+strings.Repeat("x", 2000), "/ctl/quota/a=1000")
	counted(s, 1)
	for size, fits := range map[int]bool{500: true, 900: false} {
		m, err := EncodeTxn([]Step{
			{Kind: Del, Path: "/ctl/unhealthy/a/x", Rev: Clobber}, {Kind: Set, Path: "/a/x", Value: make([]byte, size)},
		})
		assert.Equal(t, nil, err)
		claim := s.Claims(m)[0]
		assert.Equal(t, fits, claim.Adds <= claim.Room, size)
	}
}

// Long metadata counts towards the size of the tree, on every way into and out of it, but towards no quota.
func TestLongMetadataCounts(t *testing.T) {
	s := written(t, Config{MaxBytes: 1 << 20}, "/ctl/format=3", "/ctl/sess/s=1", "/a/x=", "/a/y=", "/a/z=", "/ctl/quota/a=1MB")
	plain, used := s.Sizes().Bytes, counted(s, 1)[0].Used
	const excess = MaxFields - freeFields
	set := func(path, value string, fields int) Step {
		return Step{Kind: Set, Path: path, Value: []byte(value), Rev: Clobber, Fields: make([]byte, fields)}
	}
	for i, c := range []struct {
		step        Step
		claim, more int64
	}{
		{set("/a/x", "", freeFields), 0, 0},
		{set("/a/x", "", MaxFields), excess, excess},
		{set("/ctl/sess/s", "2", MaxFields), excess, 2 * excess},
		{set("/ctl/sess/s", "3", 0), 0, excess},
		{set("/a/y", "", MaxFields), excess, 2 * excess},
		{Step{Kind: DelRange, Path: "/a", To: "z", Rev: Clobber}, 0, -2 * (EntryWeight + 4)},
	} {
		assert.Equal(t, used, s.Quotas()[0].Used, i)
		m, err := EncodeTxn([]Step{c.step})
		assert.Equal(t, nil, err)
		var claimed int64
		for _, claim := range s.Claims(m) {
			claimed += claim.Adds
		}
		rev := s.View().Applied() + 1
		s.Apply([]Entry{{Seqn: rev, Mutation: m}}, rev, nil)
		assert.Equal(t, []int64{c.claim, plain + c.more}, []int64{claimed, s.Sizes().Bytes}, i)
	}
}

// A range deletion frees the long metadata of its files, so a full store lets equal files replace them.
func TestRangeDeletionFreesMetadata(t *testing.T) {
	s := written(t, Config{MaxBytes: 1}, "/ctl/format=3", "/a/x=")
	set := Step{Kind: Set, Path: "/a/x", Rev: Clobber, Fields: make([]byte, MaxFields)}
	m, err := EncodeStep(&set)
	assert.Equal(t, nil, err)
	rev := s.View().Applied() + 1
	s.Apply([]Entry{{Seqn: rev, Mutation: m}}, rev, nil)

	set.Path = "/b/x"
	m, err = EncodeTxn([]Step{{Kind: DelRange, Path: "/a", Rev: Clobber}, set})
	assert.Equal(t, nil, err)
	assert.Equal(t, []Claim(nil), s.Claims(m))
}

// The claims and the extra cost of a write bound what its new directories add.
func TestDeepDirectoriesHaveACost(t *testing.T) {
	s := written(t, Config{MaxBytes: 1 << 20}, "/a/x=")
	dir := "/a/" + strings.Repeat("long", 900) + strings.Repeat("/d", MaxNames-3)
	m, err := EncodeSet(dir+"/x", nil, Clobber)
	assert.Equal(t, nil, err)
	most := s.Sizes().Bytes + usualDepth*s.Claims(m)[0].Adds + int64(s.ExtraCost(m))
	put(t, s, dir+"/x=")
	assert.T(t, s.Sizes().Bytes <= most, s.Sizes().Bytes, most)
	assert.Equal(t, 0, s.ExtraCost(m))
}
