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
		{[]Step{setText("/ctl/link/a/large", "for 1h0m0s")}, "/ data!, /a data!"},
		{[]Step{set("/a/lock/1", 100), setText("/ctl/link/a/lock/1", "s")}, "/ data, /a data"},
		{[]Step{set("/a/lock/1", 10_000), setText("/ctl/link/a/lock/1", "s")}, "/ data!, /a data!"},
		{[]Step{set("/a/x", 11)}, ""},
		{[]Step{set("/a/new/x", 0)}, "/ data!, /a data!"},
		{[]Step{remove("/a/large"), set("/a/done/1", 499_999)}, "/ data, /a data"},
		{[]Step{remove("/a/large"), set("/a/done/1", 500_000)}, "/ data!, /a data!"},
		{[]Step{remove("/a/large"), set("/a"+strings.Repeat("/d", 60), 499_000)}, "/ data!, /a data!"},
		{[]Step{set("/a/x", 800), set("/ctl/drained/a/x", 800)}, "/ data, / instance, /a data, /a instance"},
		{[]Step{remove("/a/x"), set("/a/y", 11), set("/ctl/link/a/y", 1)}, "/ data, /a data"},
		{[]Step{{Kind: DelRange, Path: "/a", From: "x", To: "y"}, set("/a/y", 11), set("/ctl/link/a/y", 1)}, "/ data, /a data"},
		{[]Step{set("/ctl/drained/a/x", 800)}, "/ instance, /a instance"},
		{[]Step{set("/ctl/drained/a/sick", 800), set("/ctl/link/ctl/drained/a/sick", 8)}, "/ instance, /a instance"},
		{[]Step{remove("/a/x"), set("/ctl/unhealthy/a/x", 500), set("/ctl/link/ctl/unhealthy/a/x", 1)}, "/ instance, /a instance"},
		{[]Step{set("/ctl/unhealthy/a/stopped", 24), set("/ctl/link/ctl/unhealthy/a/stopped", 1)}, "/ instance, /a instance"},
		{[]Step{set("/ctl/drained/a/none", 800)}, "/ note, /a note"},
		{[]Step{set("/ctl/drained/a/x", 10_000)}, "/ large!, /a large!"},
		{[]Step{remove("/ctl/unhealthy/a/sick"), set("/a/sick", 10_000), setText("/ctl/link/a/sick", "s")}, "/ data, /a data"},
		{[]Step{remove("/ctl/unhealthy/a/none"), set("/a/none", 0)}, "/ data!, /a data!"},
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

// The reserve for data begins at the size that the store found, and follows that size only down.
func TestReserveDoesNotRise(t *testing.T) {
	large := "=" + strings.Repeat("x", 200_000)
	s := written(t, Config{}, "/a/1"+large, "/a/2"+large, "/a/x=", "/ctl/quota/a=1MB")
	counted(s, 1)
	put(t, s, "/ctl/quota/a=1000")
	move, err := EncodeTxn([]Step{{Kind: Del, Path: "/a/x", Rev: Clobber}, {Kind: Set, Path: "/a/y", Rev: Clobber}})
	assert.Equal(t, nil, err)
	room := func() int64 { return s.Claims(move)[0].Room }
	const reserve = moveParts * minReservePart
	assert.Equal(t, int64(reserve), room())
	unset(t, s, "/a/2")
	assert.Equal(t, int64(reserve), room())
	put(t, s, "/a/2"+large)
	assert.Equal(t, reserve-WeightOf("/a/2", make([]byte, 200_000), nil), room())
}

// Long metadata counts towards the tree and quotas, on every way into and out of them.
func TestLongMetadataCounts(t *testing.T) {
	s := written(t, Config{MaxBytes: 1 << 20}, "/ctl/format=3", "/ctl/sess/s=1", "/a/x=", "/a/y=", "/a/z=", "/ctl/quota/a=1MB")
	plain, used := s.Sizes().Bytes, counted(s, 1)[0].Used
	const excess, file = MaxFields - freeFields, EntryWeight + 4
	set := func(path, value string, fields int) Step {
		return Step{Kind: Set, Path: path, Value: []byte(value), Rev: Clobber, Fields: make([]byte, fields)}
	}
	for i, c := range []struct {
		step              Step
		claims, tree, dir int64
	}{
		{set("/a/x", "", freeFields), 0, 0, 0},
		{set("/a/x", "", MaxFields), 2 * excess, excess, excess},
		{set("/ctl/sess/s", "2", MaxFields), excess, 2 * excess, excess},
		{set("/ctl/sess/s", "3", 0), 0, excess, excess},
		{set("/a/y", "", MaxFields), 2 * excess, 2 * excess, 2 * excess},
		{Step{Kind: DelRange, Path: "/a", To: "z", Rev: Clobber}, 0, -2 * file, -2 * file},
	} {
		m, err := EncodeTxn([]Step{c.step})
		assert.Equal(t, nil, err)
		var claimed int64
		for _, claim := range s.Claims(m) {
			claimed += claim.Adds
		}
		rev := s.View().Applied() + 1
		s.Apply([]Entry{{Seqn: rev, Mutation: m}}, rev, nil)
		assert.Equal(t, []int64{c.claims, plain + c.tree, used + c.dir}, []int64{claimed, s.Sizes().Bytes, s.Quotas()[0].Used}, i)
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
	claims := s.Claims(m)
	assert.T(t, len(claims) == 1 && claims[0].Adds == 0 && claims[0].Room > 0, claims)
}

// The claim of a write has its new directories, and MostGrowth also the existing ones.
func TestDeepDirectoriesHaveACost(t *testing.T) {
	s := written(t, Config{MaxBytes: 1 << 20}, "/a/x=")
	dir := "/a/" + strings.Repeat("long", 900) + strings.Repeat("/d", MaxNames-3)
	m, err := EncodeSet(dir+"/x", nil, Clobber)
	assert.Equal(t, nil, err)
	before, claimed := s.Sizes().Bytes, s.Claims(m)[0].Adds
	assert.T(t, s.ExtraCost(m) > 0)
	put(t, s, dir+"/x=")
	assert.Equal(t, before+claimed, s.Sizes().Bytes)
	assert.T(t, MostGrowth(m) > claimed && s.Claims(m) == nil, MostGrowth(m))
	assert.Equal(t, 0, s.ExtraCost(m))
}
