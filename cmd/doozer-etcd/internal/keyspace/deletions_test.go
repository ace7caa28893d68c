package keyspace

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/poll"
)

func TestSummaryHidesNoDeletion(t *testing.T) {
	r := modeltest.Rand(t)
	parts := []string{"/", "a", "b", "\x00", "\xff", strings.Repeat("x", maxSpanKey-1)}
	newKey := func() (key string) {
		for range 1 + r.IntN(6) {
			key += parts[r.IntN(len(parts))]
		}
		return key
	}

	var s deletionSummary
	deleted := make(map[string]int64)
	for rev := int64(1); rev <= 1500; rev++ {
		key := newKey()
		deleted[key] = rev
		if s.add(key, rev); r.IntN(20) > 0 {
			continue
		}
		s.shrink()
		assert.T(t, len(s.Spans) <= maxSpans, len(s.Spans))
		for key, at := range deleted {
			for _, keys := range []Range{RangeOf([]byte(key), nil), PrefixRange(key[:1+r.IntN(len(key))])} {
				if s.latest(keys) < at {
					t.Fatalf("%q has no deletion after %d, want that of %q at %d", keys, s.latest(keys), key, at)
				}
			}
		}
	}
}

func TestBusyPrefixesSpareQuietOneBetween(t *testing.T) {
	var s deletionSummary
	s.add("/app/services/old", 1)
	for r, rev := modeltest.Rand(t), int64(2); rev < 5000; rev++ {
		s.add(fmt.Sprintf("/app/locks/%x", r.Uint64()), rev)
		s.add(fmt.Sprintf("/app/tasks/%08d", rev), rev)
		if rev%100 == 0 {
			s.shrink()
		}
	}
	assert.Equal(t, int64(1), s.latest(PrefixRange("/app/services/")))
}

// Each watch begins at a new gateway, which has only the file and the history.
func TestQuietWatchOutlastsDeletionsElsewhere(t *testing.T) {
	t.Parallel()
	ctx, node := patientContext(t), startNode(t, "DOOZERD_HIST=100")
	addr, s := serveKeys(t, node)
	c, admin := dialClient(t, addr), s.Store.Client
	do := func(ops ...clientv3.Op) (rev int64) {
		for _, op := range ops {
			a, err := c.Txn(ctx).Then(op).Commit()
			assert.Equal(t, nil, err)
			rev = a.Header.Revision
		}
		return rev
	}
	putAndDelete := func(key string) int64 { return do(clientv3.OpPut(key, ""), clientv3.OpDelete(key)) }
	trimHistory := func(rev int64, keepsSummary bool) {
		poll.Limit(patience).Until(t, "the history is trimmed", func() bool {
			for range 10 {
				do(clientv3.OpPut("/filler", ""))
			}
			if keepsSummary {
				assert.Equal(t, nil, s.Store.saveDeletions(ctx))
			}
			st, err := admin.Status(ctx)
			return err == nil && st.FirstKept > rev
		})
	}
	continues := func(prefix string, from int64) bool {
		c := dialClient(t, startServer(t, node))
		w := c.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(from))
		assert.Equal(t, nil, c.RequestProgress(ctx))
		a := <-w
		assert.T(t, a.IsProgressNotify() || a.CompactRevision > 0, a.Err(), a.Events)
		return a.CompactRevision == 0
	}

	from := do(clientv3.OpPut("/quiet/a", "")) + 1
	early := putAndDelete("/early/a")
	trimHistory(early+1, true)
	putAndDelete("/late/a")
	assert.T(t, continues("/quiet/", from))
	assert.T(t, continues("/early/", early+1))
	assert.T(t, !continues("/early/", early))
	assert.T(t, !continues("/late/", from), "this deletion is not in the file yet")

	trimHistory(putAndDelete("/quiet/b"), false)
	assert.T(t, !continues("/quiet/", from), "no gateway has seen this deletion")
	now, err := admin.Rev(ctx)
	assert.Equal(t, nil, err)
	for _, text := range []string{"damaged", fmt.Sprintf(`{"mark":7,"to":%d}`, now)} {
		_, err := admin.Set(ctx, ctl.DeletedKeys("/etcd"), client.Clobber, []byte(text))
		assert.Equal(t, nil, err)
		assert.T(t, !continues("/quiet/", from), text)
	}
}

func TestSummaryOfManyDeletions(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	_, s := serveKeys(t, startNode(t))
	keys := s.Store
	from, err := keys.Client.Set(ctx, "/etcd/job0", client.Missing, nil)
	assert.Equal(t, nil, err)
	for i := range fewDeletions + 1 {
		_, err := keys.Client.Commit(ctx, new(client.Txn).
			Del(fmt.Sprint("/etcd/job", i), client.Clobber).Set(fmt.Sprint("/etcd/job", i+1), client.Missing, nil))
		assert.Equal(t, nil, err)
	}
	isUntouched := func(prefix string) bool {
		ok, err := keys.noneDeletedSince(ctx, PrefixRange(prefix), from)
		assert.Equal(t, nil, err)
		return ok
	}
	assert.T(t, isUntouched("quiet") && !isUntouched("job0") && !isUntouched(fmt.Sprint("job", fewDeletions)))

	_, err = keys.Client.Set(ctx, ctl.DeletionMark("/etcd"), client.Clobber, nil)
	assert.Equal(t, nil, err)
	assert.T(t, !isUntouched("quiet"), "a mark without a deletion stands for any")
}

func TestGatewayWithoutHistoryErasesNoSummary(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	_, s := serveKeys(t, startNode(t))
	keys := s.Store
	from, err := keys.Client.Set(ctx, "/etcd/job", client.Missing, nil)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, keys.Client.Del(ctx, "/etcd/job", from))
	assert.Equal(t, nil, keys.saveDeletions(ctx))

	own := keys.deletions.summary
	text := fmt.Appendf(nil, `{"mark":%d,"floor":%d,"to":%[2]d}`, own.Mark, own.To)
	_, err = keys.Client.Set(ctx, ctl.DeletedKeys("/etcd"), client.Clobber, text)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, keys.saveDeletions(ctx))

	started := &Store{Client: keys.Client, Dir: keys.Dir}
	ok, err := started.noneDeletedSince(ctx, PrefixRange("quiet"), from)
	assert.Equal(t, []any{true, nil}, []any{ok, err})
}
