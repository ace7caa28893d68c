package server

import (
	"cmp"
	"path"
	"slices"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// read is a read request that waits for its view of the store.
type read struct {
	index  int32 // the request's index in conn.requests
	verb   proto.Request_Verb
	stream bool        // a GETDIR or WALK in the form of 2011: one response for each entry
	offset int         // how many entries to skip
	limit  int         // the most entries that a stream sends; 0 or less: all
	path   string      // empty in a batch until readBatch.seal sets it
	end    int         // in a batch: where the path ends in readBatch.paths
	glob   *store.Glob // the pattern of a WALK; nil for other verbs
	page   *page       // nil unless a WALK asks for a page
	full   bool        // a GET that also asks for the file's metadata
	bare   bool        // a GET without the value
	timed  bool        // a STAT that asks for the file's TTL
	queued bool        // a WALK that asks for a place in the queue of a lock
	place  int64       // if queued is true, the revision of the wanted file in the lock's queue, or 0 for the first file
	onDisk bool        // a WALK that asks whether what it shows is durable
	below  bool        // a LIST: a path without wildcards also stands for the files below it
	parsed bool        // a LIST that asks for the fields of instances
	rev    int64       // the revision that the client wants; 0: the present state
	who    *rights.Login
}

// isLong reports whether a read may take too long to run in the node's loop. That holds for streams and
// most WALKs, for a directory that has to be searched for files that user may see, for a large directory at an
// earlier revision, and for a GET with metadata that has to search the history. It also holds if the
// user's rules take long to decide.
func (rd *read) isLong(v store.View, user *rights.User) bool {
	if rd.page != nil && !user.DecidesRangeQuickly(len(rd.path)+len(rd.page.search.From)+len(rd.page.search.To)) ||
		!user.DecidesQuickly(len(rd.path)) {
		return true
	}
	if rd.page.hasNoFiles() && !rd.below {
		return !rd.page.isQuick(v, user)
	}
	return rd.stream || rd.glob != nil ||
		user != nil && rd.verb != proto.Request_REV && maySearchBelow(v, user, rd.path) ||
		rd.listsLargePast(v, user) ||
		rd.full && !v.KnowsLastChange(path.Dir(rd.path))
}

// listsLargePast reports whether a read counts the entries of a large directory at an earlier revision. It
// is false for a directory with files that may be hidden from user: see maySearchBelow.
func (rd *read) listsLargePast(v store.View, user *rights.User) bool {
	return (rd.verb == proto.Request_STAT || rd.verb == proto.Request_GETDIR) && !v.IsQuickToList(rd.path) &&
		user.Below(rd.path) == rights.Everywhere
}

// maySearchBelow reports whether a read of path may have to search among files that are hidden from
// user. Such a read goes to a worker, which the client can notice from the order of the responses. So
// the result must not depend on whether hidden files exist.
func maySearchBelow(v store.View, user *rights.User, path string) bool {
	if user.Below(path) != rights.Somewhere {
		return false
	}
	readable, _ := user.May(rights.Read, path)
	_, rev := v.Get(path)
	return !readable || rev <= 0
}

func (c *conn) serveGetOrStat(i int32) error {
	if !c.call.All(proto.HasPath) {
		return missingArg("path")
	}
	if err := store.CheckPath(borrowString(c.call.Path)); err != nil {
		return err
	}
	full, isGet := c.call.Full, c.call.Verb == proto.Request_GET
	return c.serveRead(&read{index: i, verb: c.call.Verb, full: full && isGet, timed: full && !isGet,
		bare: c.call.NoValue})
}

// serveRev answers a REV. It ignores the request's unused fields, including rev.
func (c *conn) serveRev(i int32) error {
	if c.call.All(proto.HasTime) || c.call.Past && c.call.All(proto.HasPath) {
		return c.servePastRev(i)
	}
	c.call.Has &^= proto.HasRev
	c.call.Path = nil
	return c.serveRead(&read{index: i, verb: proto.Request_REV})
}

func (c *conn) serveGetDir(i int32) error {
	if err := store.CheckPath(borrowString(c.call.Path)); err != nil {
		return err
	}
	rd := c.listRead(i)
	return c.serveRead(&rd)
}

// serveWalk serves WALK and LIST.
func (c *conn) serveWalk(i int32) error {
	rd := c.listRead(i)
	if rd.verb == proto.Request_LIST {
		rd.verb, rd.below, rd.parsed = proto.Request_WALK, true, c.call.Instances
	}
	if !rd.stream && !c.call.All(proto.HasPath) {
		return missingArg("path")
	}

	g, err := c.compileGlob(i)
	if err != nil {
		return err
	}

	_, isPlain := g.Path()
	rd.glob, rd.onDisk, rd.below = &g, c.call.Durable, rd.below && isPlain
	if c.call.All(proto.HasPage) {
		if rd.page, err = newPage(&c.call, g); err != nil {
			return err
		}
		rd.stream = true
	}
	return c.serveRead(&rd)
}

// listRead returns the read of a GETDIR or WALK.
func (c *conn) listRead(i int32) read {
	call := &c.call
	stream, offset := listForm(call)
	rd := read{index: i, verb: call.Verb, stream: stream, offset: offset, limit: int(call.Limit)}
	rd.queued, rd.place = call.All(proto.HasPlace), call.Place
	return rd
}

// serveRead answers the current request from the view that it asks for: the tree at a revision,
// this node's own copy, or, together with the rest of the batch, a linearizable view.
func (c *conn) serveRead(rd *read) error {
	call := &c.call
	rd.who = c.who
	if c.tellsRev(rd) {
		c.srv.durable.NoteSeen()
	}
	if call.All(proto.HasRev) {
		own := *rd
		own.path, own.rev = string(call.Path), call.Rev
		return c.readAtRev(&own)
	}
	if call.Local {
		own := *rd
		own.path = string(call.Path)
		c.answerLocal(c.cfg.Store.View(), &own)
		return nil
	}
	if c.reads == nil {
		c.reads = c.newBatch()
	}
	c.reads.add(rd, call.Path)
	return nil
}

// tellsRev reports whether the current request reveals or uses a revision of the whole tree. The
// journals then sync promptly, because the client may later ask a journal or a recovered cluster for
// that revision. A REV that asks for a store.Stamp is exempt, since it is only a keepalive. So are the
// journal writer and a client that watches all files, as a backup does. Such a client sees each pulse
// (a node's heartbeat), and has to expect that a recovery drops some. A client that reads or watches
// the pulses themselves has to expect that too.
func (c *conn) tellsRev(rd *read) bool {
	asks := rd.verb == proto.Request_REV && !c.call.All(proto.HasStamp)
	return (asks || rd.full || rd.page != nil || c.call.All(proto.HasRev)) && c.watchesAll.Load() == 0 &&
		!c.savesTree.Load()
}

// answerRead answers a read at once if it is quick and the client reads its responses. Otherwise a
// worker does it. answerRead never blocks.
func (c *conn) answerRead(v store.View, rd *read) {
	if user := rd.who.User(); !rd.isLong(v, user) { // The user's permissions are at least as recent as v.
		r := c.lookUp(visible.New(c.ctx, v, user), rd)
		if c.tryFinish(rd.index, &r) {
			return
		}
	}
	c.startRead(v, *rd)
}

// lookUp returns the response to a read of one file or entry.
func (c *conn) lookUp(v visible.View, rd *read) reply {
	r := reply{flags: valid | done}
	if r.err = rd.checkRights(v); r.err != nil {
		return r
	}

	switch rd.verb {
	case proto.Request_GET:
		return getReply(v, rd)
	case proto.Request_STAT:
		n, rev := v.Stat(rd.path)
		r.length, r.hasLen, r.rev = int32(n), true, rev
		if rd.timed && rev > 0 && rd.rev == 0 {
			r.lifetime = v.Lifetimes(c.cfg.Node.Now()).Of(rd.path, rev)
		}
	case proto.Request_REV:
		r.rev = v.Rev()
		if c.savesTree.Load() {
			r.rev = c.lastForJournal(r.rev)
		}
	case proto.Request_GETDIR:
		r.path, r.err = v.Entry(rd.path, rd.offset)
	case proto.Request_WALK:
		if rd.page.hasNoFiles() {
			return c.streamPage(v, rd)
		}
		f, ok := v.WalkFileAt(*rd.glob, rd.offset)
		if !ok {
			return reply{err: store.ErrRange}
		}
		r = rd.walkReply(&f, isSet)
	}
	return r
}

// getReply returns the response to a GET.
func getReply(v visible.View, rd *read) reply {
	r := reply{flags: valid | done}
	r.value, r.rev = v.Get(rd.path)
	if r.rev == store.Dir {
		return reply{err: store.ErrIsDir}
	}
	if rd.bare {
		r.value = nil
	} else if r.rev > 0 {
		r.value = fileValue(r.value)
	}
	if rd.full {
		f, _ := v.File(rd.path)
		r.origin, r.since, r.at = f.Fields, since{f.Created, f.Writes}, rd.revOf(v)
		r.changed = v.LastChange(path.Dir(rd.path))
	}
	return r
}

// walkReply returns the response for a file that a WALK has found.
func (rd *read) walkReply(f *store.File, flags int32) reply {
	r := reply{
		flags:  flags,
		path:   f.Path,
		value:  fileValue(f.Value),
		rev:    f.Rev,
		origin: f.Fields,
		since:  since{f.Created, f.Writes},
	}
	if rd.parsed {
		r.instance = services.FieldsOf(f.Value, f.Fields)
	}
	return r
}

// globIn returns the glob of the files that a WALK or a LIST finds in v.
func (rd *read) globIn(v visible.View) store.Glob {
	if rd.below {
		return v.Resolve(*rd.glob)
	}
	return *rd.glob
}

// revOf returns the revision of a view: the one that the client has chosen, or the latest change.
func (rd *read) revOf(v visible.View) int64 { return cmp.Or(rd.rev, v.Rev()) }

// checkRights returns an error if the client may read nothing that the request can find.
func (rd *read) checkRights(v visible.View) error {
	switch {
	case rd.page != nil && rd.page.onlyAsks:
		if err := v.CheckAllReadable(&rd.page.search); err != nil {
			return &refusal{error: err, path: rd.path, isDryRun: true}
		}
		return nil
	case rd.page != nil:
		return withPath(v.CheckSearch(&rd.page.search, rd.page.readable), rd.path)
	case rd.glob != nil:
		return withPath(v.CheckGlob(*rd.glob), rd.path)
	case rd.verb == proto.Request_REV:
		return nil
	}
	return withPath(v.CheckPath(rd.path), rd.path)
}

// fileValue returns a file's value in the form for responses. An empty file has an empty value
// there, and a missing file has none.
func fileValue(value []byte) []byte {
	if value == nil {
		return []byte{}
	}
	return value
}

// readBatch holds the linearizable reads that arrived together. One call of Node.Read serves them all.
type readBatch struct {
	c     *conn
	reads []read
	paths []byte // the paths of all reads, one after the other; seal makes the string that the reads share
}

// A connection keeps up to keepBatches empty read batches for reuse, if they are within the two size
// limits. Larger batches, and more of them, are rare.
const (
	keepBatches = 8
	keepReads   = 1024     // A batch with capacity for more reads is not reused.
	keepPaths   = 64 << 10 // A batch with capacity for more bytes of paths is not reused.
)

func (c *conn) newBatch() *readBatch {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := len(c.batches); n > 0 {
		b := c.batches[n-1]
		c.batches = c.batches[:n-1]
		return b
	}
	return &readBatch{c: c}
}

// add appends a read to the batch. It copies the path, since the request's buffer is reused.
func (b *readBatch) add(rd *read, path []byte) {
	b.paths = append(b.paths, path...)
	b.reads = append(b.reads, *rd)
	b.reads[len(b.reads)-1].end = len(b.paths)
}

// seal sets the paths of the reads.
func (b *readBatch) seal() {
	all, from := string(b.paths), 0
	for i := range b.reads {
		rd := &b.reads[i]
		rd.path = all[from:rd.end]
		from = rd.end
	}
	b.paths = b.paths[:0]
}

// ReadCurrent answers the plain GETs of files that are known to be up to date. All other reads depend on
// more than one file, and so wait for ReadReady.
func (b *readBatch) ReadCurrent(files api.CurrentFiles) (done bool) {
	current := 0
	for i := range b.reads {
		if rd := &b.reads[i]; rd.verb == proto.Request_GET && !rd.full && files.IsCurrent(rd.path) {
			b.reads[current], *rd = *rd, b.reads[current]
			current++
		}
	}

	b.c.answerReads(b.reads[:current], nil)
	b.reads = slices.Delete(b.reads, 0, current)
	if len(b.reads) > 0 {
		return false
	}
	b.recycle()
	return true
}

// ReadReady answers the remaining reads.
func (b *readBatch) ReadReady(err error) {
	b.c.answerReads(b.reads, err)
	b.recycle()
}

// answerReads answers the quick reads from the current view, and starts jobs for the long ones. It
// delays the reads whose answers have to become durable first. If err is not nil, all reads fail with
// it.
func (c *conn) answerReads(reads []read, err error) {
	v := c.cfg.Store.View()
	var delayed []read
	var needed int64
	for i := range reads {
		rd := &reads[i]
		if err != nil {
			c.finish(rd.index, failed(err))
		} else if rev := c.neededFor(v, rd); rev > 0 {
			delayed, needed = append(delayed, *rd), max(needed, rev)
		} else {
			c.answerRead(v, rd)
		}
	}

	if len(delayed) > 0 {
		c.delayReads(v, delayed, needed)
	}
}

// recycle empties the batch, and keeps it for later reads of its connection.
func (b *readBatch) recycle() {
	c := b.c
	clear(b.reads)
	b.reads = b.reads[:0]
	if cap(b.reads) > keepReads || cap(b.paths) > keepPaths {
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.batches) < keepBatches {
		c.batches = append(c.batches, b)
	}
}

// Flush writes the queued responses.
func (b *readBatch) Flush() {
	b.c.pc.Flush()
	b.c.trimIdleRequests()
}

// listForm tells the forms of a GETDIR or WALK apart. With an offset and no limit, the request has
// the form of 2012, and asks for the one entry at that offset. Otherwise it has the form of 2011,
// and asks for a stream of entries, in which an offset below 0 counts as 0.
func listForm(call *proto.Call) (stream bool, offset int) {
	if call.All(proto.HasOffset) && !call.All(proto.HasLimit) {
		return false, int(call.Offset)
	}
	return true, max(int(call.Offset), 0)
}
