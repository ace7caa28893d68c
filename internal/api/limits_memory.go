package api

import (
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file charges the memory that clients make a node keep to the account of their user. All accounts
// share LimitsConfig.Memory. An account has no fixed size: it may hold a multiple of what stays free. So
// one user can have nearly all of the memory, the heaviest user is refused first, and some memory is
// always left for a lighter one.
//
//	what                                    how it is charged                 beyond the limit
//	connections and watches                 before they begin                 refused
//	the message of a mirror's rejection     when it arrives                   dropped
//	open requests and writes, and buffers   as they grow                      throttled: Holder.IsThrottled
//	expensive reads                         before they build                 they wait: limits_turns.go
//	old trees and values, HTTP's answers    each second: limits_readers.go    disconnected

// An account may hold so many times the free memory, after it has got another watch or connection. So a
// user who leaks watches can still connect, and renew its sessions.
const (
	watchShare  = 7
	clientShare = 31
)

// ConnBytes is the memory of an idle TCP connection with TLS, and WatchBytes that of a watch without its
// glob. HTTPBytes is the memory of an HTTP connection while its request waits. All include the stacks of
// their goroutines, which a TCP watch has only while it is busy or blocked. Tests in packages server and web
// compare them with the heap.
const (
	ConnBytes  = 20 << 10
	WatchBytes = 12 << 10
	HTTPBytes  = 44 << 10
)

// bufferStep is the unit in which buffers are charged. The usual request stays below it, and takes no lock
// of the Ledger.
const bufferStep = 8 << 10

// errMemory refuses a connection or a watch.
var errMemory = fmt.Errorf("%w: this user's connections and watches have used up its share of the node's memory", ErrFull)

// Owner identifies an account: a user, or the address of clients without a user.
type Owner struct {
	user string
	host netip.Addr
}

// OwnerOf returns the owner of a client's memory. user is "" for a client without one.
func OwnerOf(user string, host netip.Addr) Owner {
	if user != "" {
		return Owner{user: user}
	}
	return Owner{host: host}
}

func (o Owner) String() string {
	if o.user != "" {
		return "user " + o.user
	}
	return "address " + o.host.String()
}

// Ledger has the accounts of all users that are connected. Any goroutine may use it.
type Ledger struct {
	most    int64
	used    atomic.Int64 // the sum of account.used; it changes only under mu
	buffers atomic.Int64 // the sum of account.buffers

	mu        sync.Mutex // no other mutex is taken while it is held
	accounts  map[Owner]*account
	overdraft int64 // the sum of account.overdraft
	reads     allReads

	relieving sync.Mutex
	readers   [2][]Backlog // the latest report of each Port
}

// account is the sum of the charges of one owner's connections.
type account struct {
	ledger  *Ledger
	owner   Owner
	holders int          // the Holders and Turns that refer to the account
	used    int64        // all charges but those of expensive reads
	buffers atomic.Int64 // the part of used that is not reserved
	reads   userReads
}

// held returns all charges of the account. Ledger.mu is held.
func (a *account) held() int64 { return a.used + a.reads.bytes.sum() }

// Used returns the bytes that all accounts hold.
func (l *Ledger) Used() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.used.Load() + l.reads.bytes.sum()
}

// UsedBy returns the bytes that one account holds.
func (l *Ledger) UsedBy(owner Owner) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.accounts[owner]; a != nil {
		return a.held()
	}
	return 0
}

// free returns the memory that connections, watches and buffers leave. Expensive reads borrow a part of it.
func (l *Ledger) free() int64 { return l.most - l.used.Load() }

// Buffer is a kind of memory that a connection has already taken when it is charged.
type Buffer int

// The kinds of buffer.
const (
	Requests Buffer = iota // open requests, with the bytes of writes
	Network                // input and output
	buffers                // the number of kinds
)

// Holder is the memory of one connection. It counts from Ledger.Assign until Close. At other times, its
// methods charge nothing and refuse nothing. Keep and Release also accept a nil Holder, and so do the
// reservations of a Limits. Any goroutine may use it.
type Holder struct {
	// These fields change only under Ledger.mu.
	account  atomic.Pointer[account]
	reserved int64
	buffers  [buffers]atomic.Int64
	reading  atomic.Int64 // the bytes of the connection's Turns
	closed   atomic.Bool

	mu      sync.Mutex
	kept    map[any]store.Kept
	wasLong bool // kept has had many entries, whose memory a map does not return
}

// Assign makes owner's account pay for h, including what h holds already.
func (l *Ledger) Assign(h *Holder, owner Owner) {
	if h == nil {
		return
	}
	if a := h.account.Load(); a != nil && a.owner == owner {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if h.closed.Load() {
		return
	}
	h.leaveAccount()
	a := l.accounts[owner]
	if a == nil {
		a = &account{ledger: l, owner: owner}
		l.accounts[owner] = a
	}
	a.holders++
	a.add(h.reserved, h.bufferBytes())
	h.account.Store(a)
}

// Close frees everything that h holds, and ends its charges.
func (l *Ledger) Close(h *Holder) {
	l.mu.Lock()
	defer l.mu.Unlock()
	h.closed.Store(true)
	h.leaveAccount()
	h.account.Store(nil)
}

// leaveAccount takes h's charges off its account, if it has one. Ledger.mu is held.
func (h *Holder) leaveAccount() {
	a := h.account.Load()
	if a == nil {
		return
	}
	a.add(-h.reserved, -h.bufferBytes())
	a.dropHolder()
}

// dropHolder deletes the account when nothing refers to it any longer. Ledger.mu is held.
func (a *account) dropHolder() {
	if a.holders--; a.holders == 0 {
		delete(a.ledger.accounts, a.owner)
	}
}

func (h *Holder) bufferBytes() int64 { return h.buffers[Requests].Load() + h.buffers[Network].Load() }

// add changes the account's charges. Ledger.mu is held.
func (a *account) add(reserved, buffers int64) {
	a.ledger.overdraft -= a.overdraft()
	a.used += reserved + buffers
	a.ledger.overdraft += a.overdraft()
	a.buffers.Add(buffers)
	a.ledger.buffers.Add(buffers)
	a.ledger.used.Add(reserved + buffers)
}

// overdraft returns what the account holds beyond the most that one user can reserve. Buffers can cause that,
// since they are charged after they have grown. It must not count against other users. Ledger.mu is held.
func (a *account) overdraft() int64 {
	return max(a.used-a.ledger.most/(clientShare+1)*clientShare, 0)
}

// lockAccount returns h's account with Ledger.mu held, or nil if h has none.
func (h *Holder) lockAccount() *account {
	if h == nil {
		return nil
	}
	first := h.account.Load()
	if first == nil {
		return nil
	}
	first.ledger.mu.Lock()
	a := h.account.Load()
	if a == nil {
		first.ledger.mu.Unlock()
	}
	return a
}

// reserve charges bytes, unless the account would then hold more than share times the free memory. spare
// counts as free. reserve returns the cause of a refusal for the log, or "".
func (h *Holder) reserve(bytes, share, spare int) (whyNot string) {
	a := h.lockAccount()
	if a == nil {
		return ""
	}
	l, more := a.ledger, int64(bytes)
	defer l.mu.Unlock()
	held, left := a.used+more, l.free()+l.overdraft-a.overdraft()+int64(spare)-more
	// Reads and buffers end soon, and later ones get less. So they count only where the memory would run out, and
	// the reads of other users only as far as this account holds as much.
	buffers, own := a.buffers.Load(), a.reads.bytes[sharedPool]
	reads := own + min(l.reads.bytes[sharedPool]-own, a.used)
	if (held-buffers)/int64(share) > left+buffers || (held+own)/clientShare > left-reads {
		return fmt.Sprintf("%v holds %s, and all clients hold %s of the %s of memory that they may use",
			a.owner, megabytes(a.held()), megabytes(l.used.Load()+l.reads.bytes.sum()), megabytes(l.most))
	}
	h.reserved += more
	a.add(more, 0)
	return ""
}

// Release frees bytes that a Limits has reserved.
func (h *Holder) Release(bytes int) {
	if bytes == 0 {
		return
	}
	if a := h.lockAccount(); a != nil {
		defer a.ledger.mu.Unlock()
		h.reserved -= int64(bytes)
		a.add(-int64(bytes), 0)
	}
}

// SetBuffer records the present size of one kind of the connection's buffers.
func (h *Holder) SetBuffer(kind Buffer, bytes int) {
	size := int64(bytes &^ (bufferStep - 1))
	if h.buffers[kind].Load() == size {
		return
	}
	if a := h.lockAccount(); a != nil {
		defer a.ledger.mu.Unlock()
		a.add(0, size-h.buffers[kind].Swap(size))
	}
}

// IsThrottled reports whether the buffers of h's account are larger than the free memory. The connection
// then has to keep few requests open, and little output waiting. It takes no lock.
func (h *Holder) IsThrottled() bool {
	a := h.account.Load()
	if a == nil {
		return false
	}
	buffers := a.buffers.Load()
	return buffers > 0 && buffers > a.ledger.free()
}

// MayQueue implements proto.OutputBudget.
func (h *Holder) MayQueue(buffers int) bool {
	h.SetBuffer(Network, buffers)
	return !h.IsThrottled()
}

// idleShare is the fraction of the limit up to which idle connections keep their buffers. It is smaller than what
// connections and watches leave free, so that idle buffers refuse no client.
const idleShare = 32

// MayKeepIdle reports whether the connection may keep grown buffers for later requests. It takes no lock.
func (h *Holder) MayKeepIdle() bool {
	a := h.account.Load()
	return a == nil || a.ledger.buffers.Load() <= a.ledger.most/idleShare && !h.IsThrottled()
}

// MayKeep implements proto.OutputBudget.
func (h *Holder) MayKeep(buffers int) bool {
	h.SetBuffer(Network, buffers)
	return h.MayKeepIdle()
}

var _ proto.OutputBudget = (*Holder)(nil)

// Keep records that a read or a watch of the connection, for which the pointer key stands, refers to a state
// of the store while it waits. The zero Kept ends that.
func (h *Holder) Keep(key any, k store.Kept) {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if k == (store.Kept{}) {
		if delete(h.kept, key); h.wasLong && len(h.kept) == 0 {
			h.kept, h.wasLong = nil, false
		}
		return
	}
	if h.kept == nil {
		h.kept = make(map[any]store.Kept)
	}
	h.kept[key] = k
	h.wasLong = h.wasLong || len(h.kept) > 8
}

// Keeps reports whether a read or a watch of the connection refers to a state of the store: see Keep.
func (h *Holder) Keeps() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.kept) > 0
}

// ReserveClient charges the memory of a connection to h. The error matches ErrFull, and its text has the
// cause for the log.
func (l *Limits) ReserveClient(h *Holder, bytes int, standing Standing) error {
	return l.refuseMemory(h.reserve(bytes, clientShare, int(standing)*bytes))
}

// ReserveWatch charges the memory of a watch to h, until the caller calls h.Release. The error is as for
// ReserveClient.
func (l *Limits) ReserveWatch(h *Holder, bytes int) error {
	return l.refuseMemory(h.reserve(bytes, watchShare, 0))
}

// ReserveReport charges the memory of a mirror's report to h, until the caller calls h.Release.
func (h *Holder) ReserveReport(bytes int) (ok bool) { return h.reserve(bytes, watchShare, 0) == "" }

// refuseMemory returns the error for a result of Holder.reserve.
func (l *Limits) refuseMemory(why string) error {
	if why == "" {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.refuse(errMemory, why)
}

func megabytes(bytes int64) string { return fmt.Sprintf("%.1f MB", float64(bytes)/1e6) }
