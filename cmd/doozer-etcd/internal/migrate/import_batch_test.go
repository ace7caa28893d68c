package migrate

import (
	"errors"
	"fmt"
	"iter"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/store"
)

// someList returns keys with values, from texts such as "a=1". A third part is the lease.
func someList(texts ...string) iter.Seq2[*mvccpb.KeyValue, error] {
	return func(yield func(*mvccpb.KeyValue, error) bool) {
		for _, text := range texts {
			if text == "error" {
				yield(nil, errors.New("the list ends early"))
				return
			}
			parts := strings.Split(text, "=")
			kv := &mvccpb.KeyValue{Key: []byte(parts[0]), Value: []byte(parts[1]), Lease: int64(len(parts) - 2)}
			if !yield(kv, nil) {
				return
			}
		}
	}
}

func putOf(key string, value []byte) keyChange {
	return keyChange{want: &mvccpb.KeyValue{Key: []byte(key), Value: value}}
}

func deletionOf(key string) keyChange { return keyChange{have: &mvccpb.KeyValue{Key: []byte(key)}} }

func TestDifferences(t *testing.T) {
	for _, c := range []struct{ source, cluster, want string }{
		{"", "", ""},
		{"a=1 b=2", "", "a=1 b=2"},
		{"", "a=1 b=2", "-a -b"},
		{"a=1 b=2 c=3", "a=1 b=3 d=4", "b=2 c=3 -d"},
		{"b=1 d=", "a=1 b=1 c=1 e=1", "-a -c d= -e"},
		{"a=1=lease", "a=1", ""},
		{"a=1=lease", "a=1=lease", "a=1"}, // it loses the lease until the import ends
		{"a=1 error", "a=1 b=1 c=1", "error"},
		{"a=1 b=1", "error", "error"},
	} {
		var got []string
		for d, err := range differences(someList(strings.Fields(c.source)...), someList(strings.Fields(c.cluster)...)) {
			switch {
			case err != nil:
				got = append(got, "error")
			case d.want == nil:
				got = append(got, "-"+d.key())
			default:
				got = append(got, d.key()+"="+string(d.want.Value))
			}
		}
		assert.Equal(t, c.want, strings.Join(got, " "), c)
	}
}

// TestTransactionsFit groups changes of many sizes. The cluster must accept each group, and none
// may be smaller than necessary.
func TestTransactionsFit(t *testing.T) {
	d := keyspace.Dir("/some/dir")
	var changes []keyChange
	zeros := make([]byte, store.MaxValue/64)
	for i := range 3000 {
		c := putOf(fmt.Sprint("/key/", i), zeros[:i*i%len(zeros)])
		if i%7 == 0 {
			c = deletionOf(c.key())
		}
		changes = append(changes, c)
	}

	var all []keyChange
	var before []keyChange
	for group, err := range inTransactions(d, eachChange(changes)) {
		assert.Equal(t, nil, err)
		txn, size := new(client.Txn), txnSize{}
		for _, c := range group {
			size = size.plus(c, d)
		}
		addChanges(d, txn, group)
		assert.T(t, size.fits() && txn.Len() <= size.steps, size)
		if before != nil {
			for _, c := range append(before, group[0]) {
				size = size.plus(c, d)
			}
			assert.T(t, !size.fits())
		}
		before = group
		all = append(all, group...)
	}

	assert.Equal(t, len(changes), len(all))
	for i := range all {
		assert.Equal(t, changes[i].key(), all[i].key())
	}
}

// TestFoldRevisions checks that no transaction of etcd is split if it fits, and that the last
// change of a key wins.
func TestFoldRevisions(t *testing.T) {
	d := keyspace.Dir("/etcd")
	revs := []etcdRevision{
		{1, []keyChange{putOf("a", []byte("1")), putOf("b", []byte("1"))}},
		{2, []keyChange{putOf("a", []byte("2"))}},
		{3, []keyChange{deletionOf("b")}},
	}
	changes, n := foldRevisions(d, revs)
	assert.Equal(t, 3, n)
	assert.Equal(t, []keyChange{putOf("a", []byte("2")), deletionOf("b")}, changes)

	large := make([]byte, store.MaxValue/3)
	revs = nil
	for i := range 5 {
		revs = append(revs, etcdRevision{
			int64(i),
			[]keyChange{putOf(fmt.Sprint("x", i), large), putOf(fmt.Sprint("y", i), nil)},
		})
	}
	changes, n = foldRevisions(d, revs)
	assert.Equal(t, 2, n)
	assert.Equal(t, 4, len(changes))

	many := etcdRevision{rev: 9}
	for i := range 2 * client.MostSteps {
		many.changes = append(many.changes, putOf(fmt.Sprint(i), nil))
	}
	changes, n = foldRevisions(d, []etcdRevision{many, revs[0]})
	assert.Equal(t, 1, n)
	assert.Equal(t, len(many.changes), len(changes))
}

func TestUnfitKeys(t *testing.T) {
	d := keyspace.Dir("/etcd")
	for _, c := range []struct {
		key, want string
		value     int
	}{
		{"/a", "", 1000},
		{strings.Repeat("k", 4000), "", 0},
		{strings.Repeat("k", 5000), "the key has 5000 bytes", 0},
		{strings.Repeat("\xff", 2000), "the key has 2000 bytes", 0},
		{"/a", fmt.Sprint("the value has ", 2*store.MaxValue, " bytes"), 2 * store.MaxValue},
	} {
		got := unfitReason(d, c.key, make([]byte, c.value))
		assert.T(t, strings.HasPrefix(got, c.want) && (got == "") == (c.want == ""), got)
	}
}
