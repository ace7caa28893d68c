package client

import (
	"context"
	"slices"

	"github.com/ha/doozer/client/internal/conn"
)

// Read is one read of [Client.ReadAll]: of a file if Path is set, and otherwise a search.
type Read struct {
	Path    string // the file, as for [Client.GetFile]
	NoValue bool   // the caller needs no value of that file
	Search  Search
	At      int64 // if not 0, the revision of this read, as for [At]
}

// ReadResult is the result of a [Read]. For a file, Files has that file, or nothing if it is missing.
type ReadResult struct {
	Page
	Err error
}

// ReadAll makes several reads in one round trip, and returns their results in the same order. Each read
// can fail by itself. All other results are of one revision: the one of [At], or the latest. Only a
// read with its own Read.At differs.
func (c *Client) ReadAll(ctx context.Context, reads []Read, opts ...ReadOption) []ReadResult {
	results := c.readTogether(ctx, reads, opts)
	var newest int64
	for i := range results {
		if reads[i].At == 0 {
			newest = max(newest, results[i].Rev)
		}
	}

	// A node answers the reads that arrive together from one state, so repeats are rare.
	var older []int
	var again []Read
	for i := range results {
		if results[i].Err == nil && reads[i].At == 0 && results[i].Rev != newest {
			older, again = append(older, i), append(again, reads[i])
		}
	}
	if len(again) > 0 {
		for k, result := range c.readTogether(ctx, again, append(slices.Clip(opts), At(newest))) {
			results[older[k]] = result
		}
	}
	return results
}

// readTogether queues all requests, writes them at once, and then waits for their answers. From then on
// each is an ordinary call or stream, which continues at another node if this one fails.
func (c *Client) readTogether(ctx context.Context, reads []Read, opts []ReadOption) []ReadResult {
	type open struct {
		file   *conn.Call
		search *openSearch
	}
	cn, all := c.conns.Current(), make([]open, len(reads))
	for i := range reads {
		rd, opts := &reads[i], opts
		if rd.At != 0 {
			opts = append(slices.Clip(opts), At(rd.At))
		}
		if rd.Path == "" {
			all[i].search = c.beginSearch(ctx, rd.Search, opts, cn)
		} else {
			all[i].file = c.fileCall(rd.Path, rd.NoValue, opts)
			c.conns.QueueCall(ctx, cn, all[i].file)
		}
	}
	cn.Flush()

	results, files := make([]ReadResult, len(reads)), make([]File, len(reads))
	for i, o := range all {
		r := &results[i]
		if o.search != nil {
			r.Page, r.Err = c.finishSearch(ctx, o.search)
		} else if files[i], r.State, r.Err = c.awaitFile(ctx, o.file); files[i].Rev != Missing {
			r.Files = files[i : i+1 : i+1]
		}
	}
	return results
}
