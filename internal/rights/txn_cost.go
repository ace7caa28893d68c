package rights

import (
	"fmt"
	"strings"

	"github.com/ha/doozer/store"
)

// A node decides about a write in the goroutine that reads the requests of many clients. A glob with a wildcard
// before its end reads each byte of a path, so the work is the product of such rules and a transaction's paths.

// maxRuleSteps limits that product, in the steps of package work. It is some tens of milliseconds.
const maxRuleSteps = 16_000_000

var errRuleSteps = fmt.Errorf("%w: comparing the paths of this transaction with the user's rules takes too long: use fewer steps",
	ErrDenied)

// checkCost refuses steps whose paths take too long to compare with the user's rules. One path always passes.
func (u *User) checkCost(steps []store.Step) error {
	bytes := 0
	for i := range steps {
		bytes += len(steps[i].Path)
	}
	if bytes <= store.MaxPath {
		return nil
	}

	stepsPerByte := 0
	for _, r := range u.allRules() {
		if glob := r.Glob.String(); strings.ContainsAny(strings.TrimRight(glob, "*"), "*?") {
			stepsPerByte += len(glob)/64 + 1
		}
	}
	if stepsPerByte > maxRuleSteps/bytes {
		return errRuleSteps
	}
	return nil
}
