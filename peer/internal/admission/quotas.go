package admission

import (
	"cmp"
	"fmt"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// quotaGuard refuses writes that exceed a quota, before they are proposed. The node that takes a
// write decides, and not the nodes that apply it: nodes with other limits, or with none yet, still
// build the same tree from the log. In exchange, writes that other nodes have in progress at that
// moment can exceed the quota.
type quotaGuard struct {
	st      *store.Store
	pending map[string]int64 // bytes that open writes will add, by the path of the quota file

	sessionBytes func(user string) int64 // see Config.SessionBytes
}

// maxOpenWeight is an upper bound on the quota usage that all open writes can add together, including
// transactions of many small files. (Steps beyond store.MaxStepsOfFormat0 count towards maxOpenBytes,
// through store.ExtraCost.) No quota is checked while there is room for twice this amount. When the
// checks begin, all writes that were admitted without a check therefore still fit.
const maxOpenWeight = maxOpenBytes + 2*store.MaxValue + maxOpen*store.MaxStepsOfFormat0*store.EntryWeight

// admitWrite reserves room for a mutation, or returns an error that wraps store.ErrQuota. The caller must
// later pass the claims to release. The node's own writes pass even if a client has crowded their
// directory in /ctl.
func (a *quotaGuard) admitWrite(p *api.Proposal) ([]store.Claim, error) {
	if !a.st.Bounded(2 * maxOpenWeight) {
		return nil, nil
	}
	claims := a.st.Claims(p.Mutation)
	for _, c := range claims {
		c.Used += a.pending[c.File]
		left := c.Room - a.pending[c.File] - c.Adds
		if c.For == store.ForSession {
			if user := origin.UserOrAddr(p.Author); !a.leavesEnough(user, left, c.Max) {
				return nil, fmt.Errorf("%w: the store is too full for more sessions of %s",
					store.ErrQuota, cmp.Or(user, "this client"))
			}
		} else if left < 0 && !(p.IsOwn && c.For > store.ForLarge) {
			return nil, &store.QuotaError{Charge: c.Charge}
		}
	}

	if a.pending == nil {
		a.pending = make(map[string]int64)
	}
	for _, c := range claims {
		a.pending[c.File] += c.Adds
	}
	return claims, nil
}

// leavesEnough reports whether a user may begin a session after which the given room is left under a
// limit. It begins to ask for the size of the user's sessions before that can matter, because the first
// answer is 0.
func (a *quotaGuard) leavesEnough(user string, left, limit int64) bool {
	return left >= 2*store.RoomToLeave(a.st.Overhead(), limit) || left >= store.RoomToLeave(a.sessionBytes(user), limit)
}

// release removes the claims of a mutation that was applied, and so counts in the tree, or whose
// outcome is unknown.
func (a *quotaGuard) release(claims []store.Claim) {
	for _, c := range claims {
		a.pending[c.File] -= c.Adds
		if a.pending[c.File] == 0 {
			delete(a.pending, c.File)
		}
	}
}
