package bootstrap

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// The founder of a recovered cluster reads its journal, and builds the tree. Both take most of the
// time of a recovery.
func BenchmarkRecover100MB(b *testing.B) {
	dir := b.TempDir()
	members := foundersOf("A")
	o, err := new(Config).foundCluster(identityOf(members[0]), 1000, members...)
	must(b, err)
	at := o.Store.View().Applied()
	var log []store.Entry
	for i := range 100_000 {
		m, err := store.EncodeSet(fmt.Sprintf("/d%d/f%d", i/1000, i%1000), []byte(strings.Repeat("0123456789", 95)),
			store.Missing)
		must(b, err)
		log = append(log, store.Entry{Seqn: at + int64(i+1), Mutation: m})
	}

	o.Store.Apply(log, at+int64(len(log)), nil)
	id := writeJournal(b, dir, o.Store.View())
	o, log = nil, nil
	b.Run("read", func(b *testing.B) {
		for range b.N {
			must(b, readOffer(journal.Disk{}, dir, id, "c", store.Config{}, nil).problem)
		}
	})

	offer := readOffer(journal.Disk{}, dir, id, "c", store.Config{}, nil)
	b.Run("continue", func(b *testing.B) {
		for range b.N {
			me := identityOf(members[0])
			next := continueTree(treeIn(offer.tree), 1<<40, members, registry.NewFiles(me), new(recovery.RecoveredCluster))
			_, err := next.build(store.Config{}, me, time.Now())
			must(b, err)
		}
	})
}
