package keyspace

import (
	"fmt"
	"testing"

	"github.com/bmizerany/assert"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
)

// TestLastKeys asks for the last keys of ranges, as clients do to find the latest one. It must not
// read the others.
func TestLastKeys(t *testing.T) {
	t.Parallel()
	ctx, node := patientContext(t), startNode(t)
	c := dialClient(t, startServer(t, node))
	const keys = 2000
	for _, prefix := range []string{"/a/", "/b/", "/c/"} {
		for i := 0; i < keys; {
			var puts []clientv3.Op
			for range 100 {
				puts = append(puts, clientv3.OpPut(fmt.Sprintf("%s%04d", prefix, i), "x"))
				i++
			}
			_, err := c.Txn(ctx).Then(puts...).Commit()
			assert.Equal(t, nil, err)
		}
	}

	for _, r := range []struct {
		from, to string
		count    int64
		last     string
	}{
		{"/b/", "/b0", keys, "/b/1999"},
		{"/b/1000", "/c/0500", keys/2 + 500, "/c/0499"},
		{"/c/", "\x00", keys, "/c/1999"},
		{"\x00", "\x00", 3 * keys, "/c/1999"},
		{"/b/0007", "/b/0009", 2, "/b/0008"},
		{"/d", "/e", 0, ""},
	} {
		for _, limit := range []int64{1, 3} {
			a, err := c.Get(ctx, r.from, clientv3.WithRange(r.to),
				clientv3.WithSort(clientv3.SortByKey, clientv3.SortDescend), clientv3.WithLimit(limit))
			assert.Equal(t, nil, err)
			assert.Equal(t, []int64{r.count, min(limit, r.count)}, []int64{a.Count, int64(len(a.Kvs))}, r)
			assert.Equal(t, r.count > limit, a.More, r)
			if r.count > 0 {
				assert.Equal(t, r.last, string(a.Kvs[0].Key))
			}
		}
	}

	d, err := client.Dial(ctx, node)
	assert.Equal(t, nil, err)
	defer d.Close()
	v := (&Store{Client: d, Dir: "/etcd"}).Latest(ctx)
	kvs, count, err := v.Read(RangeOf([]byte("/b/"), []byte("/b0")), Part{Limit: 2, last: true})
	assert.Equal(t, nil, err)
	assert.T(t, count == keys && len(kvs) >= 2 && len(kvs) <= 2+fewKeys, count, len(kvs))
}
