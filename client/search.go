package client

import (
	"context"
	"io"
	"math"
	"slices"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/sys/intake"
	"github.com/ha/doozer/proto"
)

// Search selects files for [Client.Search]. Only Glob is required.
type Search struct {
	Glob string // the files, as for [Client.Walk]

	// From and To select the names n with From <= n < To in the directory of the glob's first wildcard,
	// and the files below these names. An empty To is no limit.
	From, To string

	// After selects only the files after this path, in the order of [Client.Walk]. Pass the last path of
	// the previous page. That file need not exist any longer.
	After string
	Limit int // return at most this many files; 0: all

	MaxBytes int // end the page once its values have this many bytes; 0: no limit

	Count    bool // count all files that Glob, From and To select
	NoValues bool // return no values
	NoFiles  bool // return no files

	// A search leaves out the files that the user may not read. With SomeReadable or AllReadable it fails
	// with [ErrPermission] instead, unless the rules allow some, or all, paths between From and To, or
	// the path of a glob without wildcards.
	SomeReadable, AllReadable bool

	// Owner selects only the files below /ctl/link that name this session. The node then reads no links of
	// other sessions.
	Owner string
}

// State says which state a read has found. To read more of the same state, pass Rev to [At].
type State struct {
	Rev     int64
	Changed int64 // the revision of the latest change directly in the directory that was read
}

// Page is the result of a search.
type Page struct {
	State
	Files []File // in the order of [Client.Walk]
	More  bool   // a limit has left out some files
	Count int    // the number of matching files on all pages, if Search.Count is set
}

// Search returns files of one revision: the one of [At], or the latest. It costs the node as much as the
// page is long, however many files there are before and after it. The count of all files in a directory, or
// below it, is quick too, unless many changes are newer than the revision.
func (c *Client) Search(ctx context.Context, s Search, opts ...ReadOption) (*Page, error) {
	p, err := c.finishSearch(ctx, c.beginSearch(ctx, s, opts, nil))
	if err != nil {
		return nil, err
	}
	return &p, nil
}

// openSearch is a search whose request was sent.
type openSearch struct {
	asked  Search
	cursor searchCursor
	stream *conn.Stream
	err    error // why there is no stream
}

// beginSearch sends the request of a search. If heldOn is not nil, the caller flushes that connection.
func (c *Client) beginSearch(ctx context.Context, s Search, opts []ReadOption, heldOn *conn.Conn) *openSearch {
	o := &openSearch{asked: s, cursor: searchCursor{verb: c.listVerb(s.Glob), search: s, opts: opts}}
	if limit := intake.Of(ctx); limit != nil && !s.NoFiles {
		o.cursor.meter = limit.NewMeter()
	}
	if s.SomeReadable || s.AllReadable || s.NoFiles && !s.Count {
		o.cursor.verb = proto.Request_WALK // a question about permissions means the path itself
	}
	o.stream, o.err = c.conns.NewHeldStream(ctx, c.conns.Cluster(), &o.cursor, heldOn)
	return o
}

// finishSearch returns the result of a search.
func (c *Client) finishSearch(ctx context.Context, o *openSearch) (Page, error) {
	s, opts := o.asked, o.cursor.opts
	for tries := 1; ; tries++ {
		p, err := o.awaitPage()
		if isTooLate(err) && !hasRevision(opts) && tries < conn.MaxRefusals {
			o = c.beginSearch(ctx, s, opts, nil) // the connection was lost, and the next node has less history
			continue
		}
		if err != nil {
			return Page{}, conn.CallError(proto.Request_WALK, s.Glob, err)
		}
		return p, nil
	}
}

// awaitPage waits until the cursor has the whole page, and closes the stream.
func (o *openSearch) awaitPage() (Page, error) {
	if o.err != nil {
		return Page{}, o.err
	}
	_, err := o.stream.Next()
	o.stream.Close() // the cursor no longer changes
	if err != nil && err != io.EOF {
		return Page{}, err
	}
	return o.cursor.page, o.cursor.refusal
}

// mostReserved limits the files for which a search makes room because of the node's count.
const mostReserved = 1 << 20

// searchCursor is the position of a search: the last path.
type searchCursor struct {
	verb   proto.Request_Verb
	search Search
	opts   []ReadOption
	page   Page // the result
	begun  bool // page.Rev is known
	bytes  int  // the length of the values in page

	meter   intake.Meter // nil if the search has no limit on its memory
	prepaid int          // the files for which the meter has allowed room in advance
	refusal error        // the meter's error
}

// mayKeep asks the meter for more memory.
func (c *searchCursor) mayKeep(files, bytes int) bool {
	if c.meter != nil && c.refusal == nil {
		c.refusal = c.meter(files, bytes)
	}
	return c.refusal == nil
}

func (c *searchCursor) FillRequest(q *conn.Request) {
	q.SetVerb(c.verb)
	q.SetPath(c.search.Glob)
	setRead(q, c.opts)
	if c.begun {
		q.SetRev(c.page.Rev)
	}
	if c.search.Limit > 0 {
		q.Limit = int32(min(max(c.search.Limit-len(c.page.Files), 1), math.MaxInt32)) // 0 would mean no limit
		q.Msg.Limit = &q.Limit
	}

	var parts proto.Page_Part
	if c.search.Count {
		parts |= proto.Page_COUNT
	}
	if !c.search.NoFiles {
		parts |= proto.Page_FILES
	}
	if !c.search.NoValues {
		parts |= proto.Page_VALUES
	}
	if c.search.SomeReadable {
		parts |= proto.Page_SOME_READABLE
	}
	if c.search.AllReadable {
		parts |= proto.Page_ALL_READABLE
	}
	s := c.search // a copy, because noteReply changes the search
	q.Msg.Page = &proto.Page{From: &s.From, To: &s.To, After: &s.After, Parts: new(int32(parts))}
	if s.Owner != "" {
		q.Msg.Page.Owner = &s.Owner
	}
}

// NoteReply implements conn.Cursor. It adds the files to the page itself, since the stream's queue would be full
// long before a large page is. It returns true only to end the search early: at Search.MaxBytes, or at a refusal
// of the meter.
func (c *searchCursor) NoteReply(r *conn.Reply) bool {
	switch isFile := r.Has(proto.Response_SET_EVENT); {
	case !isFile && !c.begun:
		c.begun, c.page.State, c.page.Count = true, State{r.Rev, r.Changed}, int(r.Len)
		if s := &c.search; s.Count && !s.NoFiles && s.Limit == 0 && s.MaxBytes == 0 && s.After == "" {
			if c.prepaid = min(max(c.page.Count, 0), mostReserved); !c.mayKeep(c.prepaid, 0) {
				return true
			}
			c.page.Files = slices.Grow(c.page.Files, c.prepaid)
		}
		return false
	case !isFile:
		c.page.More = c.page.More || r.Has(proto.Response_MORE)
		return false
	}

	files := c.page.Files
	if len(files) == c.search.Limit && len(files) > 0 {
		c.page.More = true // The page was already full when the connection was lost, and the request was repeated.
		return false
	}
	if c.search.MaxBytes > 0 && c.bytes >= c.search.MaxBytes {
		c.page.More = true
		return true
	}
	if !c.mayKeep(min(max(len(files)+1-c.prepaid, 0), 1), len(r.Path)+len(r.Value)+len(r.Origin)) {
		return true
	}
	if len(files) == cap(files) {
		files = slices.Grow(files, len(files)) // append would copy a long page five times
	}
	c.page.Files, c.search.After = append(files, newFile(r)), r.Path
	c.bytes += len(r.Value)
	return false
}

func (c *searchCursor) MayMove() bool { return conn.NeedsHistory(c) }

func (c *searchCursor) IsCostlyToResume() bool { return false }
