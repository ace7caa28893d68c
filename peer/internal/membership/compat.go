package membership

import (
	"slices"
	"strconv"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// These rules keep the data and the scripts of older releases working after an upgrade.

// raiseLimitToFit raises a default limit that leaves the tree less room than an eighth of its size,
// as after an upgrade from a release without this limit. Otherwise the cluster would refuse writes.
// The limit never rises above the cluster's last one, so it does not grow from restart to restart.
// An earlier raised limit counts too, since the cluster's limit rises while its smallest node is away.
func (k *Keeper) raiseLimitToFit() {
	v, used := k.Store.View(), k.Store.Sizes().Bytes
	raised := used + used/8
	if last, isCertain := registry.LastLimit(v); isCertain {
		raised = min(raised, last, registry.RaisedLimit(v, used))
	}
	if !k.MaxBytesFits || raised <= k.MaxBytes {
		return
	}

	k.MaxBytes = raised
	k.Store.SetMaxBytes(raised)
	k.Log.Warn("the tree needs more room than this node's memory has for it: give the machine more memory, or delete files",
		"bytes", used, "fits", k.givenMaxBytes, "max_bytes", strconv.FormatInt(raised, 10))
}

// isLowerFormat reports whether a client asks for a format below the tree's current one. Scripts for
// earlier releases do so.
func isLowerFormat(v store.View, text string) bool {
	now, next := ctl.FormatNumbers(text)
	return now == next && 0 < now && now < v.Format()
}

// keepFormat changes each step that would lower ctl.Format so that it writes the current format instead.
// It returns steps that check that the format has not changed meanwhile.
func keepFormat(v store.View, steps []store.Step) (checks []store.Step) {
	for i, s := range steps {
		if s.Kind == store.Set && s.Path == ctl.Format && isLowerFormat(v, string(s.Value)) {
			present, rev := v.Get(ctl.Format)
			steps[i].Value = present
			checks = append(checks, store.Step{Kind: store.Check, Path: ctl.Format, Rev: rev})
		}
	}
	return checks
}

// awaitedMember returns a stopped member whose slot this spare has to take, or "", and when to look
// again. A member of version 1.1.0 whose stop would cost quorum waits for the missing member, but
// gives no slot to a spare. So the spare takes it, later than a newer member would have acted.
func (k *Keeper) awaitedMember(v store.View) (id consensus.ID, again time.Duration) {
	leaving, members := leavingMembers(v), len(registry.Members(v))
	stopped := slices.DeleteFunc(slices.Clone(leaving), func(id consensus.ID) bool {
		return !registry.HasStopped(v, id)
	})
	switch {
	case !isSpare(v, k.Me.ID) || members-len(leaving) > members/2 || len(stopped) == 0 || len(stopped) == len(leaving):
		k.shortSince = 0
		return "", 0
	case k.shortSince == 0:
		k.shortSince = k.Now()
	case k.Now()-k.shortSince >= int64(2*spareDelay):
		id = stopped[0]
	}
	return id, soon
}
