package server

import (
	"fmt"
	"strings"

	"github.com/ha/doozer/internal/rights/sight"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// page is the part of a WALK that a client asks for: some of the files, or only their number.
type page struct {
	search               store.Search
	count, files, values bool
}

// newPage returns the page of a request for the files that match g.
func newPage(call *proto.Call, g store.Glob) (*page, error) {
	var p proto.CallPage
	if err := p.Decode(call.Page); err != nil {
		return nil, otherError(err.Error())
	}
	s := store.Search{Glob: g, From: string(p.From), To: string(p.To), After: string(p.After)}
	if strings.Contains(s.From+s.To, "/") {
		return nil, fmt.Errorf("%w: a range from %.80q to %.80q", store.ErrBadPath, s.From, s.To)
	}
	return &page{s, p.Has(proto.Page_COUNT), p.Has(proto.Page_FILES), p.Has(proto.Page_VALUES)}, nil
}

// streamPage answers a WALK with a page: a first response about all files, one for each file of the page, and a last one to close
// the stream, which says whether there are more. Without files there is only the first one, which closes the stream, too. It returns
// the last response, for the caller to send.
func (c *conn) streamPage(v sight.View, rd *read) (last reply) {
	p := rd.page
	first := reply{flags: valid, rev: rd.revOf(v), hasLen: p.count, changed: v.LastChange(p.search.Glob.Dir())}
	if p.count {
		all := p.search
		all.After = ""
		first.length = int32(v.Count(all))
	}
	if !p.files || v.GaveUp() {
		first.flags |= done
		return first
	}
	last = reply{flags: valid | done, rev: first.rev}
	if sent := 0; c.awaitSend(rd.index, &first) {
		v.Search(p.search, func(f *store.File) bool {
			if sent == rd.limit && sent > 0 {
				last.flags |= more
				return false
			}
			sent++
			r := walkReply(f, valid|isSet)
			if !p.values {
				r.value, r.length, r.hasLen = nil, int32(len(f.Value)), true
			}
			return c.awaitSend(rd.index, &r)
		})
	}
	return last
}
