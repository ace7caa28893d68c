package main

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/text/etcdkey"
	"github.com/ha/doozer/store"
)

// TestKeyOrder checks all keys of up to two bytes, and those of three with the bytes that have a
// name of their own form.
func TestKeyOrder(t *testing.T) {
	var keys []string
	special := "\x00%+,-./09:;?@AZ[^_`az{\x7f\x80\xff"
	for a := range 256 {
		keys = append(keys, string([]byte{byte(a)}))
		for b := range 256 {
			two := string([]byte{byte(a), byte(b)})
			keys = append(keys, two)
			if !strings.Contains(special, two[:1]) || !strings.Contains(special, two[1:]) {
				continue
			}
			for _, c := range []byte(special) {
				keys = append(keys, two+string([]byte{c}))
			}
		}
	}

	slices.Sort(keys)
	last := ""
	for _, key := range keys {
		last = checkName(t, key, last)
	}
}

// TestRandomKeyOrder checks long keys that begin alike.
func TestRandomKeyOrder(t *testing.T) {
	keys := randomKeys(rand.New(rand.NewPCG(1, 24)), 40_000)
	last := ""
	for _, key := range keys {
		last = checkName(t, key, last)
	}
}

// randomKeys returns sorted keys, all different.
func randomKeys(r *rand.Rand, n int) []string {
	parts := []string{
		"/", "/", ".", "a", "b", "-", "z", "Z", "_", ":", "0", "registry", "ü", "\x00", "\xff", "%", "+", ",", "=", "`",
		"{", " ",
	}

	keys := make([]string, n)
	for i := range keys {
		for range 1 + r.IntN(12) {
			keys[i] += parts[r.IntN(len(parts))]
		}
		if r.IntN(4) == 0 {
			keys[i] += string([]byte{byte(r.IntN(256))})
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// checkName checks the name of a key, which must be above the last one, and returns it.
func checkName(t *testing.T, key, last string) string {
	t.Helper()
	name := etcdkey.Encode(key)
	if name <= last {
		t.Fatalf("the name of %q is %q, which is not above %q", key, name, last)
	}
	if err := store.CheckPath("/" + name); err != nil {
		t.Fatalf("%q: %v", key, err)
	}
	if back, ok := etcdkey.Decode(name); back != key || !ok {
		t.Fatalf("%q has the name %q, which stands for %q, %v", key, name, back, ok)
	}
	return name
}

// TestKeyOrderOfEtcd writes random keys to etcd. It must return them, and ranges of them, as the
// names are sorted.
func TestKeyOrderOfEtcd(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Parallel()
	c := dialClient(t, startEtcd(t))
	r := rand.New(rand.NewPCG(2, 24))
	keys := randomKeys(r, 3_000)
	names := make([]string, len(keys))
	puts := make([]clientv3.Op, len(keys))
	for i, k := range r.Perm(len(keys)) {
		names[i], puts[i] = etcdkey.Encode(keys[k]), clientv3.OpPut(keys[k], "")
	}
	for some := range slices.Chunk(puts, keyspace.MaxOps) {
		_, err := c.Txn(t.Context()).Then(some...).Commit()
		assert.Equal(t, nil, err)
	}

	slices.Sort(names)
	assert.T(t, slices.Equal(names, namesInRange(t, c, "\x00", "\x00")))

	for range 200 {
		from, to := keys[r.IntN(len(keys))], keys[r.IntN(len(keys))]+"x"
		first, _ := slices.BinarySearch(names, etcdkey.Encode(from))
		end, _ := slices.BinarySearch(names, etcdkey.Encode(to))
		want := names[min(first, end):end]
		if got := namesInRange(t, c, from, to); !slices.Equal(want, got) {
			t.Fatalf("from %q to %q: %q, want %q", from, to, got, want)
		}
	}
}

// namesInRange returns the names of the keys in a range, in etcd's order.
func namesInRange(t *testing.T, c *clientv3.Client, from, to string) (names []string) {
	t.Helper()
	answer, err := c.Get(t.Context(), from, clientv3.WithRange(to), clientv3.WithKeysOnly())
	assert.Equal(t, nil, err)
	for _, kv := range answer.Kvs {
		names = append(names, etcdkey.Encode(string(kv.Key)))
	}
	return names
}
