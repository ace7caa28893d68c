package api

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

const unit = bufferStep

// ledgerOf returns limits with so many units of memory.
func ledgerOf(units int) *Limits {
	return smallLimits(func(most *LimitsConfig) { most.Memory = units * unit })
}

func (l *Limits) holderOf(user string) *Holder {
	h := new(Holder)
	l.Ledger.Assign(h, OwnerOf(user, hostA))
	return h
}

// One user gets most of the memory. When its watches are refused, it can still connect, and other users can
// still watch.
func TestHeaviestUserIsRefusedFirst(t *testing.T) {
	l := ledgerOf(800)
	leaks, other := l.holderOf("leaks"), l.holderOf("other")
	assert.Equal(t, 700, admitted(func() error { return l.ReserveWatch(leaks, unit) }))
	err := l.ReserveWatch(l.holderOf("leaks"), unit)
	assert.T(t, errors.Is(err, ErrFull) && strings.Contains(err.Error(), "user leaks holds 5.7 MB"), err)
	p, reason := Describe(err)
	assert.T(t, proto.HasDetail(p.Detail, proto.DetailNodeFull) && strings.Contains(p.Detail, "memory"), p)
	assert.Equal(t, proto.ReasonNodeFull, reason)

	assert.Equal(t, 75, admitted(func() error { return l.ReserveClient(leaks, unit, Ordinary) }))
	assert.Equal(t, nil, l.ReserveClient(leaks, unit, Local))
	assert.Equal(t, 21, admitted(func() error { return l.ReserveWatch(other, unit) }))

	other.Release(unit)
	l.Ledger.Close(leaks)
	leaks.Release(unit)
	assert.Equal(t, int64(20*unit), l.Ledger.Used())
}

// Buffers can take one user beyond the limit. Others then still get the memory that its reservations leave.
func TestOverdraftRefusesOnlyItsUser(t *testing.T) {
	l := ledgerOf(800)
	heavy, other := l.holderOf("heavy"), l.holderOf("other")
	heavy.SetBuffer(Network, 1000*unit)
	assert.T(t, errors.Is(l.ReserveClient(heavy, unit, Ordinary), ErrFull))
	assert.Equal(t, 24, admitted(func() error { return l.ReserveClient(other, unit, Ordinary) }))
	l.Ledger.Close(heavy)
	assert.Equal(t, int64(0), l.Ledger.overdraft)
}

// A node that knows no limit of its memory refuses no client for it.
func TestMemoryWithoutLimit(t *testing.T) {
	l := smallLimits(func(most *LimitsConfig) { most.Memory = math.MaxInt })
	for _, standing := range []Standing{Local, HasSecret, Ordinary} {
		h := l.holderOf("u")
		assert.Equal(t, nil, l.ReserveClient(h, ConnBytes, standing))
		l.Ledger.Close(h)
	}
}

// A connection takes its charges along to its next user. Clients without a user count by their address.
func TestChargesFollowTheLogin(t *testing.T) {
	l := ledgerOf(100)
	h := l.holderOf("")
	assert.Equal(t, nil, l.ReserveWatch(h, unit))
	h.SetBuffer(Requests, 2*unit+1)
	assert.Equal(t, int64(3*unit), l.Ledger.UsedBy(OwnerOf("", hostA)))
	assert.Equal(t, int64(0), l.Ledger.UsedBy(OwnerOf("", hostB)))

	l.Ledger.Assign(h, OwnerOf("u", hostA))
	assert.Equal(t, int64(3*unit), l.Ledger.UsedBy(OwnerOf("u", netip.Addr{})))
	assert.Equal(t, 1, len(l.Ledger.accounts))
	l.Ledger.Close(h)
	l.Ledger.Assign(h, OwnerOf("u", hostA))
	assert.T(t, l.Ledger.Used() == 0 && len(l.Ledger.accounts) == 0)
}

func TestHeaviestUserIsThrottled(t *testing.T) {
	l := ledgerOf(100)
	heavy, sibling, light := l.holderOf("heavy"), l.holderOf("heavy"), l.holderOf("light")
	assert.T(t, light.MayQueue(10*unit) && heavy.MayQueue(45*unit))
	assert.T(t, !heavy.MayQueue(46*unit) && sibling.IsThrottled() && !light.IsThrottled())
	assert.T(t, heavy.MayQueue(0))
}

// Connections without a request may use only the slots for which there is memory.
func TestPendingConnectionsFitTheMemory(t *testing.T) {
	l := ledgerOf(2 * HTTPBytes / unit)
	var conns [10]fakeConn
	for i := range conns {
		l.AddPending(TCP, &conns[i])
	}
	assert.Equal(t, l.Most().Strangers+2, l.Usage().Pending[TCP])
}

// readerCase is a reader whose memory is in units.
type readerCase struct {
	user        string
	unread, old int
	isSlow      bool
}

func TestChooseReaders(t *testing.T) {
	for name, c := range map[string]struct {
		readers []readerCase
		want    string
	}{
		"enough is free":            {[]readerCase{{"a", 50, 0, true}}, "[]"},
		"the largest, and no other": {[]readerCase{{"a", 10, 0, true}, {"a", 30, 0, true}, {"a", 20, 0, true}}, "[1]"},
		"one that reads stays":      {[]readerCase{{"a", 10, 0, true}, {"a", 200, 0, false}}, "[0]"},
		"the heaviest user": {
			[]readerCase{{"a", 0, 45, true}, {"b", 0, 25, true}, {"b", 0, 20, true}, {"b", 0, 20, true}}, "[1]",
		},
		"one backup finishes":      {[]readerCase{{"a", 0, 500, false}, {"b", 1, 0, true}}, "[]"},
		"a slow old tree does not": {[]readerCase{{"a", 0, 500, true}, {"b", 1, 0, true}}, "[0]"},
		"many old trees": {
			[]readerCase{{"a", 0, 50, false}, {"b", 0, 40, false}, {"b", 0, 45, false}, {"c", 1, 0, true}}, "[2]",
		},
	} {
		l := ledgerOf(100)
		var readers []*weighedReader
		numbers := make(map[*weighedReader]int)
		for i, r := range c.readers {
			w := &weighedReader{account: l.holderOf(r.user).account.Load(), old: int64(r.old * unit)}
			w.Unread, w.IsSlow = r.unread*unit, r.isSlow
			readers, numbers[w] = append(readers, w), i
		}
		var chosen []int
		for _, r := range chooseReaders(readers, l.Ledger.free()) {
			chosen = append(chosen, numbers[r])
		}
		assert.Equal(t, c.want, fmt.Sprint(chosen), name)
	}
}

// The readers of both ports count together, and each is disconnected once.
func TestPortsShareTheMemory(t *testing.T) {
	l := ledgerOf(100)
	var ended []string
	reader := func(name string, unread, own int) []Backlog {
		h := l.holderOf("u")
		h.Keep(h, store.Kept{Own: int64(own * unit)})
		return []Backlog{{h, unread * unit, true, func(error) { ended = append(ended, name) }}}
	}
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	l.Ledger.Relieve(HTTP, reader("http", 10, 30), st)
	assert.Equal(t, 0, len(ended))
	for range 2 {
		l.Ledger.Relieve(TCP, reader("tcp", 20, 0), st)
		assert.Equal(t, []string{"http"}, ended)
	}
}
