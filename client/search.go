package client

import (
	"context"
	"math"

	"github.com/ha/doozer/proto"
)

// Search selects files for [Client.Search]. Only Glob is required.
type Search struct {
	Glob string // the files, as for [Client.Walk]

	// Only files at, or below, the names n with From <= n < To, in the directory of the glob's
	// first wildcard. An empty To is no limit.
	From, To string

	// only files after this path, in the order of [Client.Walk]: the last one of the page before.
	// It may be deleted
	After string
	Limit int // return at most so many files; 0: all

	MaxBytes int // end the page once its values have so many bytes; 0: no limit

	Count    bool // count all files that Glob, From and To select
	NoValues bool // return no values
	NoFiles  bool // return no files

	// A search leaves out the files that the user may not read. With these it fails with
	// [ErrPermission] instead, unless the rules allow some, or all, paths between From and To, or
	// the path of a glob without wildcards. Nodes of releases up to 1.1.0 ignore both.
	SomeReadable, AllReadable bool
}

// State says which state a read has found. To read more of the same state, pass Rev to [At].
type State struct {
	Rev     int64
	Changed int64 // the latest change of a file that stands in that directory itself
}

// Page is the result of a search.
type Page struct {
	State
	Files []File // in the order of [Client.Walk]
	More  bool   // a limit has left out some files
	Count int    // of all files, if the search asked for it
}

// Search returns files of one revision: the one of [At], or the latest. It costs the node as much
// as the page is long, however many files there are before and after it. The count of a directory
// without others is quick, too.
//
// All nodes need a release that knows pages. Otherwise the error is [ErrUnknownVerb].
func (c *Client) Search(ctx context.Context, s Search, opts ...ReadOption) (*Page, error) {
	for tries := 1; ; tries++ {
		p, err := c.searchOnce(ctx, s, opts)
		if isTooLate(err) && !hasRevision(opts) && tries < maxRefusals {
			continue // the connection was lost, and the next node has less history
		}
		if err != nil {
			return nil, callError(proto.Request_WALK, s.Glob, err)
		}
		return p, nil
	}
}

func (c *Client) searchOnce(ctx context.Context, search Search, opts []ReadOption) (*Page, error) {
	cur := &searchCursor{search: search, opts: opts}
	size := 0
	for r, err := range c.replies(ctx, c.conns.currentCluster(), cur) {
		if err != nil {
			return nil, err
		}
		if search.MaxBytes > 0 && size >= search.MaxBytes { // the cursor may still change its page
			return &Page{State: cur.page.State, Files: cur.page.Files, More: true, Count: cur.page.Count}, nil
		}
		size += len(r.value)
		cur.page.Files = append(cur.page.Files, newFile(&r))
	}
	if !cur.begun {
		return nil, errOldSearch
	}
	return &cur.page, nil
}

// errOldSearch is the result if a node ignored the fields of a newer release.
var errOldSearch = &Error{
	Code:   proto.Response_UNKNOWN_VERB,
	Detail: "the node is of a release without this kind of read",
}

// searchCursor is the position of a search: the last path.
type searchCursor struct {
	search Search
	opts   []ReadOption
	page   Page // without the files
	begun  bool // page.Rev is known
	files  int  // noted so far
}

func (c *searchCursor) fillRequest(q *request) {
	q.setVerb(proto.Request_WALK)
	q.setPath(c.search.Glob)
	q.setRead(c.opts)
	if c.begun {
		q.setRev(c.page.Rev)
	}
	if c.search.Limit > 0 {
		q.limit = int32(min(max(c.search.Limit-c.files, 1), math.MaxInt32)) // 0 would be all
		q.msg.Limit = &q.limit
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
	q.msg.Page = &proto.Page{From: &s.From, To: &s.To, After: &s.After, Parts: new(int32(parts))}
}

// noteReply is true for the files only.
func (c *searchCursor) noteReply(r *reply) bool {
	switch isFile := r.has(proto.Response_SET_EVENT); {
	case !isFile && !c.begun:
		c.begun, c.page.State, c.page.Count = true, State{r.rev, r.changed}, int(r.len)
		return false
	case !isFile:
		c.page.More = c.page.More || r.has(proto.Response_MORE)
		return false
	case !c.begun:
		return false // an old node, which answers with all files
	}

	if c.files == c.search.Limit && c.files > 0 {
		c.page.More = true // only the end was lost
		return false
	}
	c.search.After = r.path
	c.files++
	return true
}

func (c *searchCursor) mayMove() bool { return needsHistory(c) }
