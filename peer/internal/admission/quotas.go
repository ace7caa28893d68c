package admission

import "github.com/ha/doozer/store"

// quotaGuard refuses writes that exceed a quota, before they are proposed. The node that takes a
// write decides, and not the nodes that apply it: nodes with other limits, or with none yet, still
// build the same tree from the log. In exchange, writes that other nodes have in progress at that
// moment can exceed the quota.
type quotaGuard struct {
	st      *store.Store
	pending map[string]int64 // bytes that open writes will add, by the path of the quota file
}

// maxOpenWeight is an upper bound on the quota usage that all open writes can add together, including
// transactions of many small files. (Steps beyond store.MaxSteps count towards maxOpenBytes, through
// store.ExtraCost.) No quota is checked while there is room for twice this amount. When the checks
// begin, all writes that were admitted without a check therefore still fit.
const maxOpenWeight = maxOpenBytes + 2*store.LargestValue + maxOpen*store.MaxSteps*store.EntryWeight

// admitWrite reserves quota for a mutation, or returns a *store.QuotaError. The caller must later pass
// the charges to release.
func (a *quotaGuard) admitWrite(mutation []byte) ([]store.Charge, error) {
	if !a.st.Bounded(2 * maxOpenWeight) {
		return nil, nil
	}
	charges := a.st.Charges(mutation)
	for _, c := range charges {
		c.Used += a.pending[c.File]
		if c.Used+c.Adds > c.Max {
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
		a.pending[c.File] -= c.Adds
		if a.pending[c.File] == 0 {
			delete(a.pending, c.File)
		}
	}
}
