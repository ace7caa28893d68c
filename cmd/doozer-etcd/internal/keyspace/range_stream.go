package keyspace

import (
	"cmp"
	"errors"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
)

// RangeStream reads a range in pages of about pageBytes at most. If a page reaches that size, the files
// that the node has already sent beyond it must be read again. So the number of keys requested aims at
// half of pageBytes.
const (
	pageBytes     = 2 << 20
	firstPageKeys = 32
	maxPageKeys   = 1000
)

// errRulesChanged ends a paged read during which the user's permissions changed. Each page is filtered
// by the current permissions, so an incomplete result could otherwise look complete.
var errRulesChanged = status.Error(codes.Unavailable, "the user's permissions changed during the read: try again")

type rangeStream = grpc.ServerStreamingServer[pb.RangeStreamResponse]

// RangeStream sends a range in parts. If canPage accepts q, it reads the range in pages of one revision,
// so its memory does not grow with the range. Otherwise it first builds the whole response, as Range
// does. As in etcd, only the last part has the header, the count, and whether there are more keys.
func (s *kvServer) RangeStream(q *pb.RangeRequest, stream rangeStream) (err error) {
	if !s.canPage(q) {
		answer, err := s.Range(stream.Context(), q)
		if err != nil {
			return err
		}
		return sendInParts(stream, answer)
	}
	if err := checkRange(q); err != nil {
		return err
	}

	latest := s.viewFor(stream.Context(), q)
	from := latest
	if q.Revision > 0 {
		if from, err = latest.Past(q.Revision); err != nil {
			return err
		}
	}
	last, err := from.sendPages(q, stream)
	if q.Revision > 0 {
		err = PastError(err)
	}
	if err != nil {
		return err
	}
	last.Header = latest.Header(cmp.Or(latest.Is.Changed, latest.Is.Rev))
	return sendInParts(stream, last)
}

// canPage reports whether q can be answered page by page: it may return several keys, wants them in
// ascending key order, and does not filter them by revision.
func (s *kvServer) canPage(q *pb.RangeRequest) bool {
	r := RangeOf(q.Key, q.RangeEnd)
	isSmall := q.CountOnly || q.Revision == NoChange || r.IsSingle() || s.Dir.isAlwaysEmpty(r)
	return !isSmall && !hasLimits(q) && q.SortTarget == pb.RangeRequest_KEY && q.SortOrder != pb.RangeRequest_DESCEND
}

// sendPages sends all pages of a range except the last one, which it returns with the count.
func (v *View) sendPages(q *pb.RangeRequest, stream rangeStream) (*pb.RangeResponse, error) {
	search := v.searchOf(RangeOf(q.Key, q.RangeEnd))
	search.NoValues, search.MaxBytes = q.KeysOnly, pageBytes
	wanted := cmp.Or(max(q.Limit, 0), math.MaxInt64)
	count, seen := 0, 0 // the number of files in the whole range, and in the pages read so far

	for found, keys := int64(0), firstPageKeys; ; {
		search.Limit = int(min(int64(keys), wanted-found))
		search.Count = seen == 0 && (q.Limit > 0 || v.hasRules)
		page, err := build(v.ctx, func() (*client.Page, error) {
			page, err := v.Client.Search(v.ctx, search, v.Opts...)
			if errors.Is(err, reads.ErrNoRoom) {
				reads.Of(v.ctx).Expect(search.Limit, search.MaxBytes)
			}
			return page, err
		})
		if err != nil {
			return nil, err
		}
		v.Choose(page.State)
		if seen += len(page.Files); search.Count {
			count = page.Count
		}
		answer := &pb.RangeResponse{Kvs: v.Dir.keyValues(page.Files)}
		found += int64(len(answer.Kvs))

		switch {
		case !page.More && v.hasRules && seen != count:
			return nil, errRulesChanged
		case !page.More:
			answer.Count = found
			return answer, nil
		case found == wanted:
			answer.More, answer.Count = true, int64(count)
			return answer, nil
		}
		search.After, keys = page.Files[len(page.Files)-1].Path, nextPageKeys(page.Files)
		if err := sendInParts(stream, answer); err != nil {
			return nil, err
		}
	}
}

// nextPageKeys returns how many keys to ask for after a page that is not empty.
func nextPageKeys(page []client.File) int {
	return max(1, min(maxPageKeys, pageBytes/2/(bytesOf(page)/len(page))))
}

// sendInParts splits an answer, because clients refuse messages above 4 MiB.
func sendInParts(stream rangeStream, answer *pb.RangeResponse) error {
	for n := keysInPart(answer.Kvs); n < len(answer.Kvs); n = keysInPart(answer.Kvs) {
		part := &pb.RangeResponse{Kvs: answer.Kvs[:n]}
		if err := stream.Send(&pb.RangeStreamResponse{RangeResponse: part}); err != nil {
			return err
		}
		answer.Kvs = answer.Kvs[n:]
	}
	return stream.Send(&pb.RangeStreamResponse{RangeResponse: answer})
}

// keysInPart returns how many keys fit into maxAnswer. A larger key is a part of its own.
func keysInPart(kvs []*mvccpb.KeyValue) int {
	size := 0
	for i, kv := range kvs {
		if size += proto.Size(kv); size > maxAnswer && i > 0 {
			return i
		}
	}
	return len(kvs)
}
