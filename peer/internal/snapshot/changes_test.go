package snapshot

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// apply applies a mutation at the next revision.
func apply(t *testing.T, st *store.Store, mutation []byte, err error) {
	t.Helper()
	assert.Equal(t, nil, err)
	at := st.View().Applied() + 1
	assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: at, Mutation: mutation}}, at, nil))
}

// set sets files in a tree, each at the next revision.
func set(t *testing.T, st *store.Store, files ...string) {
	t.Helper()
	for i := 0; i < len(files); i += 2 {
		m, err := store.EncodeSet(files[i], []byte(files[i+1]), store.Clobber)
		apply(t, st, m, err)
	}
}

// filesIn describes all files.
func filesIn(v store.View) (files []string) {
	v.FilesWithFields(func(f *store.File) bool {
		files = append(files, fmt.Sprint(*f))
		return true
	})
	return files
}

// clusterTree returns the tree of the cluster FIRST, with some further files.
func clusterTree(t *testing.T, cfg store.Config, files ...string) *store.Store {
	t.Helper()
	st, err := store.New(cfg)
	assert.Equal(t, nil, err)
	set(t, st, ctl.Format, ctl.FormatText(1, 1), ctl.ID, "FIRST", "/a/b", "1", "/large", strings.Repeat("x", 50_000))
	set(t, st, files...)
	return st
}

// recoveredFrom returns the tree of the cluster SECOND, which continues old above revision 1000.
func recoveredFrom(t *testing.T, old *store.Store) *store.Store {
	t.Helper()
	r, err := old.Replay(store.Config{})
	assert.Equal(t, nil, err)
	st, err := r.Store(1000, 1000, store.Gap{After: old.View().Rev(), Before: 1000})
	assert.Equal(t, nil, err)
	set(t, st, ctl.ID, "SECOND", "/later", "1")
	return st
}

// transfer is the result of a request with a base.
type transfer struct {
	st       *store.Store
	whyWhole string // "": the changes were sent
	bytes    int64
	err      error
}

// fetchWith fetches the tree of sender with a base. meanwhile is called when the sender has its
// moment.
func fetchWith(sender, base *store.Store, meanwhile func()) (got transfer) {
	here, there := net.Pipe()
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() {
		conn := proto.NewConn(there, proto.ConnConfig{})
		defer conn.Close()
		m := Moment{View: sender.View(), Configs: []consensus.Membership{{From: 1, Members: []string{"a"}}}}
		m.StartFrom(sender, baseOf(base))
		meanwhile()
		nothing := func(after int64) (*proto.Learned, error) {
			return &proto.Learned{Applied: after, Configs: encodeConfigs(m.Configs)}, nil
		}
		_ = Send(conn, m, nothing, NewCopies(func() int64 { return 1 }))
	})

	in := fetch{conn: proto.NewConn(here, proto.ConnConfig{}), hasBase: true, stall: time.NewTimer(time.Hour)}
	defer in.conn.Close()
	got.st, got.err = in.receive(0, true, func(tree *Tree) (*store.Store, error) {
		if !tree.IsWhole() {
			return tree.Replay(store.Config{}, base)
		}
		got.whyWhole = tree.WhyWhole()
		return store.Restore(store.Config{}, tree.Applied, tree.Rev, tree.Files())
	})
	got.bytes = in.bytes
	return got
}

// expectSame checks that the changes were sent, and give the tree and the history of the sender.
func expectSame(t *testing.T, sender *store.Store, got transfer) {
	t.Helper()
	assert.Equal(t, nil, got.err)
	assert.Equal(t, "", got.whyWhole)
	want, v := sender.View(), got.st.View()
	assert.Equal(t, filesIn(want), filesIn(v))
	assert.Equal(t, [2]int64{want.Applied(), want.Rev()}, [2]int64{v.Applied(), v.Rev()})
	assert.Equal(t, fmt.Sprint(sender.Events(1, store.MaxRev, nil)), fmt.Sprint(got.st.Events(1, store.MaxRev, nil)))
}

// A node with a base gets the tree and the history of the sender, and no file that it has.
func TestOnlyMissedChangesAreSent(t *testing.T) {
	sender, base := clusterTree(t, store.Config{}), clusterTree(t, store.Config{})
	before := filesIn(base.View())
	expectSame(t, sender, fetchWith(sender, base, func() {})) // it has missed nothing

	set(t, sender, "/a/b", "2", "/c", "")
	m, err := store.EncodeDel("/a/b", store.Clobber)
	apply(t, sender, m, err)
	set(t, sender, "/a", "a file in place of a directory")
	apply(t, sender, store.EncodeNop(), nil)
	sender.Apply(nil, 500, nil)

	got := fetchWith(sender, base, func() {})
	expectSame(t, sender, got)
	assert.T(t, got.bytes < 1000, got.bytes)
	assert.Equal(t, before, filesIn(base.View()))
}

// The changes of one revision can take several chunks.
func TestRevisionOfSeveralChunks(t *testing.T) {
	sender, base := clusterTree(t, store.Config{}), clusterTree(t, store.Config{})
	for i := range 3 * chunkBytes / fileOverhead {
		set(t, sender, fmt.Sprint("/many/", i), "")
	}
	m, err := store.EncodeTxn([]store.Step{{Kind: store.DelRange, Path: "/many", Rev: store.Clobber}})
	apply(t, sender, m, err)
	expectSame(t, sender, fetchWith(sender, base, func() {}))
}

// A history that drops the changes while they are sent does no harm.
func TestHistoryIsTrimmedMeanwhile(t *testing.T) {
	sender, base := clusterTree(t, store.Config{History: 10}, "/c", "1"), clusterTree(t, store.Config{})
	want := filesIn(sender.View())
	got := fetchWith(sender, base, func() {
		for i := range 1000 {
			set(t, sender, "/c", fmt.Sprint(i))
		}
	})
	assert.Equal(t, nil, got.err)
	assert.Equal(t, "", got.whyWhole)
	assert.Equal(t, want, filesIn(got.st.View()))
}

// A base of the cluster before counts up to the revision that the recovery kept.
func TestBaseFromBeforeRecovery(t *testing.T) {
	sender := recoveredFrom(t, clusterTree(t, store.Config{}, "/kept", "1"))
	for _, base := range []*store.Store{clusterTree(t, store.Config{}), clusterTree(t, store.Config{}, "/kept", "1")} {
		got := fetchWith(sender, base, func() {})
		expectSame(t, sender, got)
		_, err := got.st.At(999)
		assert.T(t, errors.Is(err, store.ErrTooLate), err)
	}
}

// A base goes back to the revision that the recovery kept, unless a client's file has changed since.
func TestBaseWithDroppedRevisions(t *testing.T) {
	pulse, session := ctl.NodeFile("A", ctl.Applied), ctl.Sessions+"/s"
	kept := []string{ctl.Format, fmt.Sprint(store.RenewalsFormat), session, "created", session, "renewed", "/kept", "1"}
	sender := recoveredFrom(t, clusterTree(t, store.Config{}, kept...))
	for name, dropped := range map[string][]string{
		"pulses":        {pulse, "1", pulse, "2"},
		"a renewal":     {session, "again"},
		"both":          {session, "again", pulse, "1", session, "and again"},
		"a new session": {ctl.Sessions + "/new", "created"},
	} {
		t.Run(name, func(t *testing.T) {
			base := clusterTree(t, store.Config{}, slices.Concat(kept, dropped)...)
			before := filesIn(base.View())
			expectSame(t, sender, fetchWith(sender, base, func() {}))
			assert.Equal(t, before, filesIn(base.View()))

			// With a short history, the session is older than all changes.
			short := clusterTree(t, store.Config{History: 2}, slices.Concat(kept, dropped)...)
			got := fetchWith(sender, short, func() {})
			assert.Equal(t, nil, got.err)
			assert.Equal(t, "", got.whyWhole)

			fixed, m := baseOf(base), Moment{View: sender.View()}
			fixed.Earliest = 0
			m.StartFrom(sender, fixed)
			assert.T(t, m.IsWhole(), "want all files for a base that cannot go back")
		})
	}
}

// The sender sends all files unless its history confirms the base, and says why.
func TestBaseIsNotConfirmed(t *testing.T) {
	usual := func(files ...string) *store.Store { return clusterTree(t, store.Config{}, files...) }
	restored, err := store.Restore(store.Config{}, 1000, 1000, slices.Values([]store.File{{Path: "/a/b", Rev: 1000}}))
	assert.Equal(t, nil, err)
	set(t, restored, ctl.ID, "SECOND", ctl.Origin, "FIRST 4")

	for name, c := range map[string]struct {
		sender, base *store.Store
		why          string
	}{
		"too old":       {clusterTree(t, store.Config{History: 1}, "/c", "1", "/c", "2"), usual(), "too late"},
		"ahead":         {usual(), usual("/c", "1"), "has not reached"},
		"foreign":       {usual("/c", "1"), usual(ctl.ID, "OTHER"), `belongs to the cluster "FIRST"`},
		"without an id": {usual(ctl.ID, ""), usual(ctl.ID, ""), "belongs to the cluster"},
		"restored over": {restored, usual(), "too late"},
		"dropped":       {recoveredFrom(t, usual()), usual("/dropped", "1"), "a recovery went from 4 to 1000"},
		"a rival":       {recoveredFrom(t, usual()), usual(ctl.ID, "OTHER"), `belongs to the cluster "FIRST"`},
		"no way back": {
			recoveredFrom(t, usual()), clusterTree(t, store.Config{History: 1}, "/ctl/x", "1", "/ctl/x", "2"), "a recovery",
		},
	} {
		got := fetchWith(c.sender, c.base, func() {})
		assert.Equal(t, nil, got.err, name)
		assert.T(t, strings.Contains(got.whyWhole, c.why), name, got.whyWhole)
		assert.Equal(t, filesIn(c.sender.View()), filesIn(got.st.View()), name)
	}
}

// The receiver notices each difference of a base that the sender has confirmed.
func TestWrongBaseIsNoticed(t *testing.T) {
	sender := clusterTree(t, store.Config{}, "/c", "1", "/d", "1")
	right := clusterTree(t, store.Config{}, "/c", "1").View()
	for name, falsify := range map[string]func(*store.File){
		"value":    func(f *store.File) { f.Value = []byte("2") },
		"path":     func(f *store.File) { f.Path = "/b" },
		"revision": func(f *store.File) { f.Rev++ },
		"fields":   func(f *store.File) { f.Fields = []byte{8, 1} },
		"creation": func(f *store.File) { f.Created-- },
		"writes":   func(f *store.File) { f.Writes++ },
		"conflict": func(f *store.File) { f.Path = "/d/e" }, // the next change cannot be applied
	} {
		base, err := store.Restore(store.Config{}, right.Rev(), right.Rev(), func(yield func(store.File) bool) {
			right.FilesWithFields(func(f *store.File) bool {
				if f.Path == "/a/b" {
					falsify(f)
				}
				return yield(*f)
			})
		})
		assert.Equal(t, nil, err, name)
		got := fetchWith(sender, base, func() {})
		assert.T(t, errors.Is(got.err, ErrWrongBase), name, got.err)
	}
}

// Nodes of different releases compare their digests, so the digest of a tree never changes.
func TestDigestStays(t *testing.T) {
	sum, err := digestOf(clusterTree(t, store.Config{}).View(), func() error { return nil })
	assert.Equal(t, nil, err)
	assert.Equal(t, uint32(2022783448), sum)
}

// Changes that nobody asked for are refused.
func TestChangesWithoutBase(t *testing.T) {
	here, there := net.Pipe()
	sender := proto.NewConn(there, proto.ConnConfig{})
	defer sender.Close()
	sender.Queue(&proto.SnapshotChunk{Applied: 1, Configs: []*proto.Membership{{From: 1}}, Missed: new(proto.Missed)})
	go sender.Drain()

	in := fetch{conn: proto.NewConn(here, proto.ConnConfig{}), stall: time.NewTimer(time.Hour)}
	defer in.conn.Close()
	assert.Equal(t, ErrMalformed, in.receiveHead(0))
}

// The history lacks renewals, so the sessions follow the changes, in any number of chunks.
func TestSessionsFollowTheChanges(t *testing.T) {
	sender := clusterTree(t, store.Config{}, ctl.Format, fmt.Sprint(store.RenewalsFormat))
	base := clusterTree(t, store.Config{}, ctl.Format, fmt.Sprint(store.RenewalsFormat))
	for i := range 2 * chunkBytes / fileOverhead {
		session := fmt.Sprint(ctl.Sessions, "/", i)
		set(t, sender, session, "created", session, "renewed")
	}
	expectSame(t, sender, fetchWith(sender, base, func() {}))
}
