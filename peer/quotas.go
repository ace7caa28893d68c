package peer

import (
	"context"
	"fmt"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/quantity"
	"github.com/ha/doozer/store"
)

// quotaGuard refuses writes that exceed a quota, before they are proposed. The node that takes a
// write decides, and not the nodes that apply it: nodes with other limits, or with none yet, still
// build the same tree from the log. In exchange, writes that other nodes have in progress at that
// moment can exceed the quota.
type quotaGuard struct {
	st      *store.Store
	pending map[string]int64 // by the file of the quota: what admitted writes will add once they are applied
}

// maxOpenWeight is more than all writes that can be open at a time add, including transactions of
// many small files. Of these, store.ExtraCost counts the steps above store.MaxSteps. While there is
// room for it twice, no quota is checked. When that ends, all writes that were admitted without a
// check still fit.
const maxOpenWeight = maxOpenBytes + 2*store.LargestValue + maxOpen*store.MaxSteps*store.EntryWeight

// admitWrite returns what a mutation adds, for release, or a *store.QuotaError.
func (a *quotaGuard) admitWrite(mutation []byte) ([]store.Charge, error) {
	if !a.st.Bounded(2 * maxOpenWeight) {
		return nil, nil
	}
	charges := a.st.Charges(mutation)
	for _, c := range charges {
		if c.Used += a.pending[c.File]; c.Used+c.Adds > c.Max {
			return nil, &store.QuotaError{Charge: c}
		}
	}

	if a.pending == nil {
		a.pending = make(map[string]int64)
	}
	for _, c := range charges {
		a.pending[c.File] += c.Adds
	}
	return charges, nil
}

// release removes the charges of a mutation that was applied, and so counts in the tree, or whose
// outcome is unknown.
func (a *quotaGuard) release(charges []store.Charge) {
	for _, c := range charges {
		if a.pending[c.File] -= c.Adds; a.pending[c.File] == 0 {
			delete(a.pending, c.File)
		}
	}
}

// warnBadQuotas logs each new quota that is not in force, or whose text is read as another size
// than it says, until ctx ends. Nodes of other releases may have accepted it.
func (n *node) warnBadQuotas(ctx context.Context) {
	const files = ctl.Quotas + "/**"
	g := store.MustCompileGlob(files)
	log, st := n.cfg.Log, n.st
	checked := int64(0) // quotas up to this revision were checked
	wait.Loop(ctx, log, st, files, func() time.Duration {
		v, count := st.View(), 0
		v.Walk(g, func(path string, text []byte, rev int64) bool {
			n, err := store.ParseSize(text)
			if _, misread := quantity.ParseSize(string(text)); err == nil && misread != nil && rev > checked {
				log.Warn("a quota counts as another size", "file", path, "bytes", n, "err", misread)
			}
			if count++; count > store.MaxQuotas {
				err = fmt.Errorf("%d others come before it", store.MaxQuotas)
			}
			if err != nil && rev > checked {
				log.Warn("a quota is not in force", "file", path, "err", err)
			}
			return count <= store.MaxQuotas
		})
		checked = v.Applied()
		return 0
	})
}
