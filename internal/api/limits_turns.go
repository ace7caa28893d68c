package api

import (
	"container/list"
	"context"
	"runtime"

	"github.com/ha/doozer/store"
)

// This file admits the expensive reads of all ports. A read reserves its memory before it builds anything, and
// waits until its user has room for it. The reads of one user start in the order of their arrival, and users take
// turns. readLoad.admit has the rule.
//
// A read waits only while another one holds a Turn, so the end of that Turn can start it. The holder of a Turn
// must therefore not ask for a second one, and has to call Built or Pause before it waits for a client or a revision.

// Turn is the permission for one expensive read, with its memory. Its methods accept a nil Turn, and any goroutine
// may call them.
type Turn struct {
	holder  *Holder
	account *account

	// Ledger.mu guards these fields.
	bytes      int64
	pool       readPool      // the pool that pays for bytes; noPool before the start and after the end
	isBuilding bool          // the read has started, and has not called Built
	started    chan struct{} // closed when a read that had to wait may start
}

// readPool is the part of the memory from which a read is paid.
type readPool int

const (
	noPool readPool = iota
	// sharedPool is half of the memory that connections, watches and buffers leave free.
	sharedPool
	// oversizePool is for reads that the shared pool is too small for. It lies outside of the limit, so that
	// every read can finish, and no leak of one user blocks the reads of another.
	oversizePool
	readPools
)

// oversizeShare is the fraction of the limit beyond which no further read starts in oversizePool.
const oversizeShare = 8

// readBytes is the memory that reads have reserved, indexed by readPool.
type readBytes [readPools]int64

func (b readBytes) sum() int64 { return b[sharedPool] + b[oversizePool] }

// userReads is the state of one account's expensive reads. Ledger.mu guards it.
type userReads struct {
	bytes    readBytes
	building int
	waiting  list.List     // the waiting reads as *Turn, oldest first
	inLine   *list.Element // the account's place in allReads.line, while a read waits
}

// allReads is the state of the expensive reads of all accounts. Ledger.mu guards it.
type allReads struct {
	bytes     readBytes
	maxBuilds int       // how many reads of one user may build at a time
	waiting   int       // the number of waiting reads
	line      list.List // the users with a waiting read as *account, the next one first
}

// defaultMaxBuilds keeps all processors busy, also while some reads wait for the disk.
func defaultMaxBuilds() int { return max(4, 2*runtime.GOMAXPROCS(0)) }

// readLoad is the state on which the start of a user's next read depends.
type readLoad struct {
	most, free  int64 // the limit, and the part of it that connections, watches and buffers leave
	own, all    readBytes
	canBuildNow bool // fewer than maxBuilds reads of the user are building
}

// admit returns the pool in which a read of the given size starts now, or noPool if it has to wait.
//
// A user may reserve half of what the other users leave of the shared pool, so room remains for a further user. A
// read that exceeds this share by itself starts in the oversize pool, which takes one read of each user.
func (s readLoad) admit(bytes int64) readPool {
	share := (s.free/2 - (s.all[sharedPool] - s.own[sharedPool])) / 2
	switch {
	case !s.canBuildNow:
		return noPool
	case s.own[sharedPool]+bytes <= share:
		return sharedPool
	case bytes > share && s.own[oversizePool] == 0 && s.all[oversizePool] <= s.most/oversizeShare:
		return oversizePool
	}
	return noPool
}

// AwaitTurn waits until h's user may start an expensive read, and reserves bytes for it: an estimate of the read's
// peak memory. It fails only if ctx ends. Otherwise the caller must call End, and must not hold another Turn
// meanwhile. If h is nil or has no account, AwaitTurn returns a nil Turn at once.
func (h *Holder) AwaitTurn(ctx context.Context, bytes int) (*Turn, error) {
	a := h.lockAccount()
	if a == nil {
		return nil, nil
	}
	l, t := a.ledger, &Turn{holder: h, account: a, bytes: int64(max(bytes, 1))}
	a.holders++ // The account outlives a connection that closes during the read.
	if a.reads.waiting.Len() == 0 && t.tryStart() {
		l.mu.Unlock()
		return t, nil
	}
	place := t.enqueue()
	l.mu.Unlock()

	select {
	case <-t.started:
		return t, nil
	case <-ctx.Done():
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if t.pool == noPool {
		a.dequeue(place)
	}
	t.endLocked()
	return nil, ctx.Err()
}

// TryTurn is AwaitTurn for a read that holds memory already, and so must not wait. ok is false if it would have to.
func (h *Holder) TryTurn(bytes int) (t *Turn, ok bool) {
	a := h.lockAccount()
	if a == nil {
		return nil, true
	}
	defer a.ledger.mu.Unlock()
	t = &Turn{holder: h, account: a, bytes: int64(max(bytes, 1))}
	if a.reads.waiting.Len() > 0 || !t.tryStart() {
		return nil, false
	}
	a.holders++
	return t, true
}

// Grow raises the reservation to bytes, for a read that learns its size as it builds. It never waits. If it returns
// false, the read has to drop what it has built, call End, and wait for a larger Turn.
func (t *Turn) Grow(bytes int) bool {
	if t == nil {
		return true
	}
	l := t.account.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	if t.pool == noPool {
		return false
	}
	t.addBytes(-t.bytes)
	load := t.account.readLoad()
	load.canBuildNow = true
	pool := t.pool
	if pool == sharedPool {
		pool = load.admit(int64(bytes))
	}
	if pool == noPool {
		t.addBytes(t.bytes)
		return false
	}
	t.bytes = int64(bytes)
	t.charge(pool)
	l.startWaitingReads() // A move to the oversize pool frees shared memory.
	return true
}

// Built says that the read has built its answer, or has to wait for something other than the processors. The user's
// next read may then build, and only bytes stay reserved. Built never waits, and may be called again.
func (t *Turn) Built(bytes int) {
	if t == nil {
		return
	}
	l := t.account.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	pool := t.pool
	if pool == noPool {
		return
	}
	t.release()
	t.bytes = int64(max(bytes, 0))
	if pool == oversizePool && t.account.readLoad().admit(t.bytes) == sharedPool {
		pool = sharedPool
	}
	t.charge(pool)
	l.startWaitingReads()
}

// Pause is Built for a read whose memory stays as it was estimated.
func (t *Turn) Pause() {
	if t == nil {
		return
	}
	l := t.account.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	if t.isBuilding {
		t.isBuilding = false
		t.account.reads.building--
		l.startWaitingReads()
	}
}

// End frees the read's memory. Further calls do nothing.
func (t *Turn) End() {
	if t == nil {
		return
	}
	l := t.account.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	if t.pool != noPool {
		t.endLocked()
	}
}

// Reading returns the bytes that the Turns of h have reserved.
func (h *Holder) Reading() int { return int(h.reading.Load()) }

// FilesBelow returns the number of files below a directory, for an estimate of a read's memory. Where a count would
// take long, it returns the number of all files.
func FilesBelow(v store.View, dir string) int {
	if g, err := store.CompileGlob(dir); err == nil {
		if s := (store.Search{Glob: g.OnlyBelow()}); v.CountsQuickly(s) {
			return v.Count(s)
		}
	}
	files, _ := v.Totals()
	return files
}

// WaitingReads returns the number of expensive reads that wait for their turn.
func (l *Ledger) WaitingReads() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.reads.waiting
}

// The functions below need Ledger.mu.

func (a *account) readLoad() readLoad {
	l := a.ledger
	return readLoad{
		most: l.most, free: l.free(), own: a.reads.bytes, all: l.reads.bytes,
		canBuildNow: a.reads.building < l.reads.maxBuilds,
	}
}

// awaitsMemory reports whether the account's next read waits for memory, and not only for other reads to be built.
func (a *account) awaitsMemory() bool { return a.reads.waiting.Len() > 0 && a.readLoad().canBuildNow }

// awaitsOversizePool reports whether a read waits only because other users have filled the oversize pool.
func (l *Ledger) awaitsOversizePool() bool {
	for e := l.reads.line.Front(); e != nil; e = e.Next() {
		a := e.Value.(*account)
		s := a.readLoad()
		s.all[oversizePool] = 0
		if s.admit(a.reads.waiting.Front().Value.(*Turn).bytes) == oversizePool {
			return true
		}
	}
	return false
}

// tryStart reserves the read's memory if its user has room for it.
func (t *Turn) tryStart() bool {
	pool := t.account.readLoad().admit(t.bytes)
	if pool == noPool {
		return false
	}
	t.charge(pool)
	t.isBuilding = true
	t.account.reads.building++
	return true
}

func (t *Turn) charge(pool readPool) {
	t.pool = pool
	t.addBytes(t.bytes)
}

// release undoes tryStart or charge.
func (t *Turn) release() {
	if t.pool != noPool {
		t.addBytes(-t.bytes)
	}
	if t.isBuilding {
		t.account.reads.building--
	}
	t.pool, t.isBuilding = noPool, false
}

func (t *Turn) addBytes(bytes int64) {
	t.account.reads.bytes[t.pool] += bytes
	t.account.ledger.reads.bytes[t.pool] += bytes
	t.holder.reading.Add(bytes)
}

func (t *Turn) endLocked() {
	t.release()
	t.account.dropHolder()
	t.account.ledger.startWaitingReads()
}

// enqueue makes t the last waiting read of its user, and returns its place.
func (t *Turn) enqueue() *list.Element {
	a, all := t.account, &t.account.ledger.reads
	t.started = make(chan struct{})
	if all.waiting++; a.reads.inLine == nil {
		a.reads.inLine = all.line.PushBack(a)
	}
	return a.reads.waiting.PushBack(t)
}

func (a *account) dequeue(place *list.Element) {
	all := &a.ledger.reads
	a.reads.waiting.Remove(place)
	if all.waiting--; a.reads.waiting.Len() == 0 {
		all.line.Remove(a.reads.inLine)
		a.reads.inLine = nil
	}
}

// startWaitingReads starts every read that may start. A user whose read starts goes to the end of the line, and
// the other users keep their places.
func (l *Ledger) startWaitingReads() {
	line := &l.reads.line
	for e := line.Front(); e != nil; {
		a := e.Value.(*account)
		first := a.reads.waiting.Front()
		t := first.Value.(*Turn)
		if !t.tryStart() {
			e = e.Next()
			continue
		}
		close(t.started)
		line.MoveToBack(e)
		a.dequeue(first)
		e = line.Front() // A smaller share can make the read of an earlier user an oversize one.
	}
}
