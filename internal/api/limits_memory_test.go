package api

import (
	"errors"
	"math"
	"net/netip"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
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

// Idle connections keep their buffers only while those of all users are few.
func TestIdleBuffersHaveASmallShare(t *testing.T) {
	l := ledgerOf(320)
	a, b := l.holderOf("a"), l.holderOf("b")
	assert.T(t, a.MayKeep(6*unit) && b.MayKeep(4*unit))
	assert.T(t, !b.MayKeep(5*unit) && !a.MayKeepIdle())
	assert.T(t, b.MayKeep(0))
}

// The answers that are on their way to a fleet take no room from its watches, until the memory runs out.
func TestBuffersRefuseWatchesOnlyAtTheLimit(t *testing.T) {
	for buffers, watches := range map[int]int{70: 700, 200: 575} {
		l := ledgerOf(800)
		h := l.holderOf("fleet")
		h.SetBuffer(Network, buffers*unit)
		assert.Equal(t, watches, admitted(func() error { return l.ReserveWatch(h, unit) }), buffers)
	}
}
