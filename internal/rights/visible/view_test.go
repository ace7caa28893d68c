package visible

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/rightstest"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func userWith(t *testing.T, rules string) *rights.User {
	who, err := rights.Parse("deploy", []byte(rules))
	assert.Equal(t, nil, err)
	return who
}

func TestRequestsForHiddenPathsAreDenied(t *testing.T) {
	who := userWith(t, "read /app/**\nnone /app/keys/**")
	v := New(t.Context(), rightstest.NewPair(t, who).All.View(), who)
	for path, want := range map[string]error{
		"/": nil, "/app": nil, "/app/port": nil, "/app/keys/tls": rights.ErrDenied, "/other": rights.ErrDenied,
	} {
		assert.Equal(t, want, v.CheckPath(path), path)
	}

	for _, c := range []struct {
		glob, from, to string
		readable       rights.Extent
	}{
		{"/app/web/**", "", "", rights.Everywhere},
		{"/app/port", "", "", rights.Everywhere},
		{"/app/**", "web-1", "web-9", rights.Everywhere},
		{"/app/**", "", "", rights.Somewhere},
		{"/**", "", "", rights.Somewhere},
		{"/app/keys/tls", "", "", rights.Nowhere},
		{"/other/**", "", "", rights.Nowhere},
	} {
		s := &store.Search{Glob: compile(t, c.glob), From: c.from, To: c.to}
		assert.Equal(t, c.readable > rights.Nowhere, v.CheckGlob(s.Glob) == nil, c)
		assert.Equal(t, c.readable > rights.Nowhere, v.CheckSearch(s, rights.Somewhere) == nil, c)
		assert.Equal(t, c.readable == rights.Everywhere, v.CheckAllReadable(s) == nil, c)
	}
}

func TestQueueOfLockOmitsHiddenPlaces(t *testing.T) {
	who := userWith(t, "read /lock/*\nnone /lock/hidden*")
	p := rightstest.NewPair(t, who)
	for _, name := range []string{"hidden1", "first", "hidden2", "second"} {
		p.Commit(store.Step{Kind: store.Set, Path: "/lock/" + name, Rev: store.Clobber})
	}
	v := New(t.Context(), p.All.View(), who)
	for rev, want := range map[int64][]string{0: {"/lock/first"}, v.Rev(): {"/lock/second", "/lock/first"}} {
		var got []string
		v.Place(compile(t, "/lock/*"), rev, func(f *store.File) bool {
			got = append(got, f.Path)
			return true
		})
		assert.Equal(t, want, got, rev)
	}
}

func TestStatusSaysNothingAboutHiddenFiles(t *testing.T) {
	whole := func() *proto.Status {
		return &proto.Status{
			ID: "A", Bytes: 1, MaxBytes: 1, Sessions: 1, Clients: 1, Streams: 1, Waiting: 1, Proposed: 1,
			Refused: 1, RefusedMS: 1, Memory: &proto.MemoryShortage{Needed: 1},
			SessionUse: &proto.SessionUse{Bytes: 2, User: "ann", UserBytes: 1},
			Quotas:     []proto.QuotaStatus{{Dir: "/app"}, {Dir: "/app/web"}, {Dir: "/other"}},
		}
	}
	forReader := whole()
	forReader.SessionUse = &proto.SessionUse{Bytes: 2}

	for rules, want := range map[string]*proto.Status{
		"admin":                           whole(),
		"read /**":                        forReader,
		"read /app/**\nnone /app/keys/**": {ID: "A", Quotas: []proto.QuotaStatus{{Dir: "/app/web"}}},
	} {
		st := whole()
		HideStatus(st, userWith(t, rules))
		assert.Equal(t, want, st, rules)
	}
}
