package snapshot

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// BenchmarkCopy copies a tree over a connection. With sending alone, the receiver only reads.
func BenchmarkCopy(b *testing.B) {
	const files = 200_000
	st, err := store.Restore(store.Config{}, files, files, func(yield func(store.File) bool) {
		value := make([]byte, 64)
		for i := range files {
			if !yield(store.File{Path: fmt.Sprintf("/many/%03d/f%06d", i/1000, i), Value: value, Rev: int64(i + 1)}) {
				return
			}
		}
	})
	if err != nil {
		b.Fatal(err)
	}

	for name, build := range map[string]Builder{
		"sending": func(tree *Tree) (*store.Store, error) {
			for range tree.Files() {
			}
			return store.New(store.Config{})
		},
		"both": func(tree *Tree) (*store.Store, error) {
			return store.Restore(store.Config{}, tree.Applied, tree.Rev, tree.Files())
		},
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				copyOnce(b, st, build)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/files, "ns/file")
		})
	}
}

// copyOnce copies a tree at full speed.
func copyOnce(b *testing.B, st *store.Store, build Builder) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer l.Close()

	configs := []consensus.Membership{{From: 1, Members: []string{"a"}}}
	go func() {
		there, err := l.Accept()
		if err != nil {
			return
		}
		sender := proto.NewConn(there, proto.ConnConfig{})
		defer sender.Close()
		nothing := func(after int64) (*proto.Learned, error) {
			return &proto.Learned{Applied: after, Configs: encodeConfigs(configs)}, nil
		}
		_ = Send(sender, Moment{View: st.View(), Configs: configs}, nothing,
			NewCopies(func() int64 { return 1 }))
	}()

	here, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		b.Fatal(err)
	}

	in := fetch{conn: proto.NewConn(here, proto.ConnConfig{}), stall: time.NewTimer(time.Hour)}
	defer in.conn.Close()
	if _, err := in.receive(0, true, build); err != nil {
		b.Fatal(err)
	}
}
