package admission

import (
	"cmp"
	"fmt"
	"maps"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// quotaGuard refuses writes that exceed a quota, before they are proposed. The node that takes a
// write decides, and not the nodes that apply it: nodes with other limits, or with none yet, still
// build the same tree from the log. In exchange, a decision can be outdated when the write is applied.
// The windows of each limit bound the excess:
//
//	size <= limit + reserves + nodes * (two windows + the last write of each)
type quotaGuard struct {
	st         *store.Store
	sessions   Sessions
	otherNodes int64 // how many other nodes may accept writes, up to maxOtherNodes

	tree    account
	dirs    map[string]*account // by the path of the quota's file
	awaited []*window           // the windows for which flows wait

	quotas []store.Quota // a buffer for the quotas of one write
	spare  [][]*account  // buffers for reservation.dirs
}

const (
	// maxSmallGrowth is the highest store.MostGrowth of the writes that use account.small.
	maxSmallGrowth = 8 << 10
	// maxOtherNodes limits how often a reserve is extended by store.Claim.PerNode. Otherwise a flood of locks
	// could take much memory in a cluster with many followers.
	maxOtherNodes = 4
	// Claims on the tree are checked once it has less than 1/checkedShare of its room left. That is before
	// store.RoomToLeave can matter.
	checkedShare = 5
)

// account has the open writes of this node under one limit.
type account struct {
	adds         int64  // the sum of their claims
	small, large window // separate, so that a large write delays no small ones
}

func (c *account) windowFor(growth int64) *window {
	if growth <= maxSmallGrowth {
		return &c.small
	}
	return &c.large
}

// fullWindow returns the window for a write with the given store.MostGrowth if that is full, or else nil.
func (c *account) fullWindow(growth, limit int64) *window {
	w := c.windowFor(growth)
	if w.size = store.ReservePart(limit); growth == 0 || w.hasRoom() {
		return nil
	}
	return w
}

// reservation is the part of one open write in the accounts.
type reservation struct {
	growth int64      // its part in a window of the tree, and of each of dirs
	dirs   []*account // the accounts of its quotas
	claims []store.Claim
}

// admitWrite reserves room for a write. The caller must later pass the reservation to release. If the write
// has to wait, admitWrite returns the window that is full instead. An error wraps store.ErrQuota.
func (a *quotaGuard) admitWrite(p *api.Proposal) (r reservation, full *window, err error) {
	most := store.MostGrowth(p.Mutation)
	if most == 0 {
		return r, nil, nil
	}
	if !p.IsOwn && !(p.Renews && most <= maxSmallGrowth) { // neither waits for clients
		r.growth = most
	}

	tree := a.st.TreeQuota()
	if full = a.tree.fullWindow(r.growth, tree.Max); full != nil {
		return reservation{}, full, nil
	}
	a.quotas = a.st.AppendQuotasOf(a.quotas[:0], p.Mutation)
	a.forgetOldQuotas()
	for _, q := range a.quotas {
		if full = a.accountOf(q).fullWindow(r.growth, q.Max); full != nil {
			return reservation{}, full, nil
		}
	}

	open := a.tree.small.open + a.tree.large.open
	if len(a.quotas) > 0 || tree.Max-tree.Used-open-most < max(tree.Max/checkedShare, 4*store.ReservePart(tree.Max)) {
		r.claims = a.st.Claims(p.Mutation)
		if err = a.addClaims(p, r.claims); err != nil {
			return reservation{}, nil, err
		}
	}

	if last := len(a.spare) - 1; last >= 0 && len(a.quotas) > 0 {
		r.dirs, a.spare = a.spare[last], a.spare[:last]
	}
	for _, q := range a.quotas {
		r.dirs = append(r.dirs, a.accountOf(q))
	}
	a.addToWindows(r.dirs, r.growth, r.growth)
	return r, nil, nil
}

// release ends the reservation of a write that was applied, and so counts in the tree, or whose outcome is
// unknown.
func (a *quotaGuard) release(r reservation) {
	a.removeClaims(r.claims)
	a.addToWindows(r.dirs, r.growth, -r.growth)
	if r.dirs != nil {
		a.spare = append(a.spare, r.dirs[:0])
	}
}

// addToWindows adds bytes to the windows for a growth: that of the tree, and those of dirs.
func (a *quotaGuard) addToWindows(dirs []*account, growth, bytes int64) {
	a.tree.windowFor(growth).open += bytes
	for _, c := range dirs {
		c.windowFor(growth).open += bytes
	}
}

// accountOf returns the account of a limit. It makes one if there is none.
func (a *quotaGuard) accountOf(q store.Quota) *account {
	if q.IsTree() {
		return &a.tree
	}
	c := a.dirs[q.File]
	if c == nil {
		if a.dirs == nil {
			a.dirs = make(map[string]*account)
		}
		c = new(account)
		a.dirs[q.File] = c
	}
	return c
}

// forgetOldQuotas drops the idle accounts once most of them must belong to deleted quotas.
func (a *quotaGuard) forgetOldQuotas() {
	if len(a.dirs) > 2*store.MaxQuotas {
		maps.DeleteFunc(a.dirs, func(_ string, c *account) bool { return c.adds+c.small.open+c.large.open == 0 })
	}
}

// addClaims adds the claims of a write to their accounts, unless one of them does not fit.
func (a *quotaGuard) addClaims(p *api.Proposal, claims []store.Claim) error {
	for i, c := range claims {
		account := a.accountOf(c.Quota)
		if err := a.checkClaim(p, c, account.adds); err != nil {
			a.removeClaims(claims[:i])
			return err
		}
		account.adds += c.Adds
	}
	return nil
}

func (a *quotaGuard) removeClaims(claims []store.Claim) {
	for _, c := range claims {
		a.accountOf(c.Quota).adds -= c.Adds
	}
}

// checkClaim returns an error unless a claim fits next to the pending bytes of open writes. The node's own
// writes pass even if a client has crowded their directory in /ctl.
func (a *quotaGuard) checkClaim(p *api.Proposal, c store.Claim, pending int64) error {
	c.Used += pending
	left := c.Room + a.otherNodes*c.PerNode - pending - c.Adds
	switch {
	case c.For == store.ForSession:
		return a.checkSession(p, left, c.Max)
	case left < 0 && !(p.IsOwn && c.For > store.ForLarge):
		return &store.QuotaError{Charge: c.Charge}
	}
	return nil
}

// checkSession returns an error unless a write may begin a session after which the given room is left under
// a limit. It begins to ask for the size of the user's sessions before that can matter, because the first
// answer is 0.
func (a *quotaGuard) checkSession(p *api.Proposal, left, limit int64) error {
	user := origin.UserOrAddr(p.Author)
	if left >= 2*store.RoomToLeave(a.st.Overhead(), limit) || left >= store.RoomToLeave(a.sessions.BytesOf(user), limit) {
		return nil
	}

	const tooFull = "%w: the store is too full for more sessions"
	switch heaviest := a.sessions.HeaviestUser(); {
	case left >= 0 || heaviest == user && user != "": // the user's own sessions are the cause
		return fmt.Errorf(tooFull+" of %s", store.ErrQuota, cmp.Or(user, "this client"))
	case heaviest == "":
		return fmt.Errorf(tooFull, store.ErrQuota)
	case !p.Guarded.MayReadAll("/"):
		return fmt.Errorf(tooFull+`: another user has the most, and "doozer status" shows an administrator which`, store.ErrQuota)
	default:
		return fmt.Errorf(tooFull+": those of %s take the most room", store.ErrQuota, heaviest)
	}
}
