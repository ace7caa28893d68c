package journal

import (
	"errors"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// A snapshot from the cluster has renewals that no record has. That is no damage, but another
// session is.
func TestVerifyAllowsMissingRenewals(t *testing.T) {
	for format, findings := range map[string]int{"2": 1, "3": 0} {
		n := newJournaled(t, t.TempDir(), store.Config{})
		session := store.Step{Kind: store.Set, Path: ctl.Sessions + "/s", Rev: store.Clobber}
		n.write(store.Step{Kind: store.Set, Path: ctl.Format, Value: []byte(format), Rev: store.Clobber}, session)
		findAfterUnsaved := func(step store.Step) (found int) {
			m, err := store.EncodeStep(&step)
			n.must(err)
			n.st.Apply([]store.Entry{{Seqn: n.rev() + 1, Mutation: m}}, n.rev()+1, nil)
			n.writeSome(1)
			n.saveSnapshot()
			a, err := Read(n.dir)
			n.must(err)
			for f := range a.Verify(nil) {
				if errors.Is(f.Err, errDiffers) {
					found++
				}
			}
			return found
		}
		assert.Equal(t, findings, findAfterUnsaved(session))
		session.Path += "2"
		assert.Equal(t, findings+1, findAfterUnsaved(session))
	}
}
