package keyspace

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights"
)

// mergingStream merges the parts of a range, and calls afterPart for each.
type mergingStream struct {
	grpc.ServerStream
	ctx       context.Context
	merged    pb.RangeResponse
	afterPart func()
}

func (s *mergingStream) Context() context.Context { return s.ctx }

func (s *mergingStream) Send(part *pb.RangeStreamResponse) error {
	proto.Merge(&s.merged, part.RangeResponse)
	s.afterPart()
	return nil
}

// The pages add up to the answer of Range, although keys change between them, and large values
// follow small ones.
func TestRangeStreamPagesAtOneRevision(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	addr, s := serveKeys(t, startNode(t))
	c, kv := dialClient(t, addr), &kvServer{Store: s.Store}
	put := func(key string, size int) int64 {
		answer, err := c.Put(ctx, key, strings.Repeat("x", size))
		assert.Equal(t, nil, err)
		return answer.Header.Revision
	}
	var early int64
	for i := range 2 * firstPageKeys {
		early = put(fmt.Sprint("a", i), 1)
	}
	for i := range 10 {
		put(fmt.Sprint("b", i), pageBytes/8)
	}
	put("c", 1)

	for _, q := range []*pb.RangeRequest{
		{}, {KeysOnly: true}, {CountOnly: true}, {Limit: 1}, {Limit: firstPageKeys}, {Limit: 50, Serializable: true},
		{Revision: early}, {Revision: early, Limit: 2 * firstPageKeys}, {Revision: early,
			Limit: -1}, {Revision: NoChange},
		{SortOrder: pb.RangeRequest_DESCEND, Limit: 2}, {MinModRevision: early, KeysOnly: true},
	} {
		q.Key, q.RangeEnd = []byte("a"), []byte("d")
		want, err := kv.Range(ctx, q)
		assert.Equal(t, nil, err)
		stream := &mergingStream{ctx: ctx, afterPart: func() { put("c", 1) }}
		assert.Equal(t, nil, kv.RangeStream(q, stream), q)
		assert.T(t, proto.Equal(want, &stream.merged), q, len(stream.merged.Kvs), stream.merged.Count)
	}

	page, err := s.Store.Client.Search(ctx, client.Search{Glob: "/etcd/b*", MaxBytes: pageBytes})
	assert.T(t, err == nil && page.More && len(page.Files) == 8, err)

	// The first part leaves before the rest is read.
	stream := &mergingStream{ctx: ctx, afterPart: func() { s.Store.Client.Close() }}
	assert.NotEqual(t, nil, kv.RangeStream(&pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("d")}, stream))
	assert.Equal(t, firstPageKeys, len(stream.merged.Kvs))
}

func TestRangeStreamFailsIfRulesHideItsRest(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	const rootSecret, appSecret = "the-secret-of-the-cluster", "the secret of the user app"
	node := startNode(t, "DOOZER_RWSECRET="+rootSecret, "DOOZER_ROSECRET=the secret for reads")
	uri := "doozer:?ca=" + node + "&sk=" + rootSecret
	admin, err := client.Dial(ctx, uri)
	assert.Equal(t, nil, err)
	defer admin.Close()
	secret, err := rights.NewSecret("1", appSecret)
	assert.Equal(t, nil, err)
	setRules := func(more string) {
		rules := secret.String() + "\nwrite /etcd/.app.**\nnone /etcd/.app.keys.**\n" + more
		_, err := admin.Set(ctx, rights.FilePath("app"), client.Clobber, []byte(rules))
		assert.Equal(t, nil, err)
	}
	setRules("")

	fill := new(client.Txn).Set("/etcd/.app.keys.hidden", client.Missing, nil)
	for i := range 2 * firstPageKeys {
		fill.Set(fmt.Sprint("/etcd/.app.", i), client.Missing, nil)
	}
	_, err = admin.Commit(ctx, fill)
	assert.Equal(t, nil, err)
	app, err := client.Dial(ctx, uri)
	assert.Equal(t, nil, err)
	defer app.Close()
	assert.Equal(t, nil, app.Access(ctx, "app:"+appSecret))

	kv := &kvServer{Store: &Store{Client: app, Dir: "/etcd", hasRules: true}}
	q := &pb.RangeRequest{Key: []byte("/app/"), RangeEnd: []byte("/app0")}
	stream := &mergingStream{ctx: ctx, afterPart: func() {}}
	assert.Equal(t, nil, kv.RangeStream(q, stream))
	assert.Equal(t, 2*firstPageKeys, len(stream.merged.Kvs))

	stream.afterPart = func() { setRules("none /etcd/.app.9*") }
	assert.Equal(t, errRulesChanged, kv.RangeStream(q, stream))
}
