package snapshot

import (
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Entries that come with a snapshot are refused if the store could not take them.
func TestDeltaRefuses(t *testing.T) {
	one, two := [][]byte{{1}}, [][]byte{{1}, {2}}
	for name, l := range map[string]*proto.Learned{
		"a seqn of the snapshot":    {Applied: 12, Seqns: []int64{10}, Mutations: one},
		"a seqn twice":              {Applied: 12, Seqns: []int64{11, 11}, Mutations: two},
		"a seqn above the last":     {Applied: 12, Seqns: []int64{13}, Mutations: one},
		"a seqn without a mutation": {Applied: 12, Seqns: []int64{11, 12}, Mutations: one},
		"a mutation without a seqn": {Applied: 12, Seqns: []int64{11}, Mutations: two},
		"an end below the last one": {Applied: 9},
	} {
		b := delta{state: consensus.State{Applied: 10}}
		err := b.add(l, 0)
		assert.T(t, errors.Is(err, ErrMalformed), name, err)
	}
}

// The entries that wait for the files are limited, by the size of the files or by a constant.
func TestDeltaIsBounded(t *testing.T) {
	large := make([]byte, 1<<20)
	fill := func(files int64) (n int64) {
		var b delta
		for {
			err := b.add(&proto.Learned{Applied: n + 1, Seqns: []int64{n + 1}, Mutations: [][]byte{large}}, files)
			if err != nil {
				assert.T(t, errors.Is(err, errDeltaTooBig), err)
				return n
			}
			n++
		}
	}
	assert.Equal(t, int64(minDeltaBytes>>20-1), fill(0)) // each takes a little more than a MiB
	assert.Equal(t, int64(999), fill(1000<<20))
}

// A tree is as near as it gets not before what came beside its files is applied: that alone may
// take long.
func TestFollowsBeyondTheFiles(t *testing.T) {
	here, there := net.Pipe()
	sender := proto.NewConn(there, proto.ConnConfig{})
	defer sender.Close()
	const last = 10 // telling beside the files
	planted := make(chan struct{})
	go func() {
		configs := []*proto.Membership{{From: 1, Members: []string{"a"}}}
		sender.Queue(&proto.SnapshotChunk{Applied: 1, Rev: 1, Configs: configs})
		for seqn := int64(2); sender.Drain() == nil; seqn++ {
			if seqn == last+1 {
				sender.Queue(&proto.SnapshotChunk{Done: true})
				sender.Drain()
				<-planted
			}
			sender.Queue(&proto.SnapshotChunk{Learned: &proto.Learned{Applied: seqn, Configs: configs}})
		}
	}()

	in := fetch{conn: proto.NewConn(here, proto.ConnConfig{}), stall: time.NewTimer(time.Hour)}
	defer in.conn.Close()
	st, err := in.receive(0, true, func(s *Tree) (*store.Store, error) {
		defer close(planted)
		return store.Restore(store.Config{}, s.Applied, s.Rev, s.Files())
	})
	assert.Equal(t, nil, err)
	assert.Equal(t, in.delta.state.Applied, st.View().Applied())
	assert.T(t, st.View().Applied() > last+1, st.View().Applied())
}

// Entries that a slow connection held for long are old: the receiver waits for newer ones.
func TestDeltasThatCameLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		const late = 5 // rounds that the sender finished at its first millisecond
		var sending sync.WaitGroup
		defer sending.Wait()

		sending.Go(func() {
			sender := proto.NewConn(there, proto.ConnConfig{})
			defer sender.Close()
			configs := []*proto.Membership{{From: 1, Members: []string{"a"}}}
			sender.Queue(&proto.SnapshotChunk{Applied: 1, Rev: 1, Configs: configs})
			sender.Drain()
			begun := time.Now()
			time.Sleep(2 * maxLag)
			sender.Queue(&proto.SnapshotChunk{Done: true})

			for round := int64(1); sender.Drain() == nil; round++ {
				sent := int64(1)
				if round > late {
					sent = time.Since(begun).Milliseconds()
				}
				sender.Queue(&proto.SnapshotChunk{
					Learned: &proto.Learned{Applied: 1 + round, Configs: configs, Sent: sent},
				})
				time.Sleep(time.Millisecond) // the receiver is ready for each round
			}
		})

		in := fetch{conn: proto.NewConn(here, proto.ConnConfig{}), stall: time.NewTimer(time.Hour)}
		defer in.conn.Close()
		st, err := in.receive(0, true, func(s *Tree) (*store.Store, error) {
			return store.Restore(store.Config{}, s.Applied, s.Rev, s.Files())
		})
		assert.Equal(t, nil, err)
		assert.Equal(t, int64(1+late+1), st.View().Applied())
	})
}

// receiveFrom receives a snapshot of the given chunks, after which the sender closes the
// connection.
func receiveFrom(t *testing.T, build Builder, chunks ...*proto.SnapshotChunk) (*store.Store, error) {
	t.Helper()
	here, there := net.Pipe()
	go func() {
		sender := proto.NewConn(there, proto.ConnConfig{})
		defer sender.Close()
		sender.Queue(&proto.SnapshotChunk{
			Applied: 9,
			Rev:     9,
			Configs: []*proto.Membership{{From: 1, Members: []string{"a"}}},
		})
		for _, c := range chunks {
			sender.Queue(c)
		}
		sender.Drain()
	}()
	in := fetch{conn: proto.NewConn(here, proto.ConnConfig{}), stall: time.NewTimer(time.Hour)}
	defer in.conn.Close()
	return in.receive(0, false, build)
}

// A builder gets the files while they arrive. If some are missing, its store does not count.
func TestFilesThatEndTooSoon(t *testing.T) {
	files := func(paths ...string) *proto.SnapshotChunk {
		c := new(proto.SnapshotChunk)
		for _, path := range paths {
			c.Files = append(c.Files, &proto.File{Path: path, Rev: 1})
		}
		return c
	}

	build := func(tree *Tree) (*store.Store, error) {
		return store.Restore(store.Config{}, tree.Applied, tree.Rev, tree.Files())
	}
	collect := func(tree *Tree) (*store.Store, error) {
		if err := tree.Collect(); err != nil {
			return nil, err
		}
		assert.Equal(t, 3, len(slices.Collect(tree.Files())))
		return build(tree) // the files are still there
	}

	done := &proto.SnapshotChunk{Done: true}
	for _, b := range []Builder{build, collect} {
		st, err := receiveFrom(t, b, files("/a", "/b"), files("/c"), done)
		assert.Equal(t, nil, err)
		assert.Equal(t, 3, len(filesIn(st.View())))
		st, err = receiveFrom(t, b, files("/a", "/b"), files("/c"))
		assert.T(t, st == nil && errors.Is(err, io.EOF), err)
	}
}

// A builder need not read all files.
func TestFilesThatAreNotRead(t *testing.T) {
	st, err := receiveFrom(t, func(*Tree) (*store.Store, error) { return store.New(store.Config{}) },
		&proto.SnapshotChunk{Files: []*proto.File{{Path: "/a", Rev: 1}}}, &proto.SnapshotChunk{Done: true})
	assert.Equal(t, nil, err)
	assert.Equal(t, 0, len(filesIn(st.View())))
}
