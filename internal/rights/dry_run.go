package rights

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// IsDryRun reports whether a transaction ends with a special check that always fails, and that no rule
// allows. Tools append that step to ask whether the other steps are permitted, without writing anything.
func IsDryRun(steps []store.Step) bool {
	if len(steps) < 2 {
		return false
	}
	last := &steps[len(steps)-1]
	return last.Kind == store.Check && last.Path == ctl.Users && last.Rev == math.MaxInt64
}

// PreviewRev is the revision that marks the deletions in a preview: a dry run that no real write will
// follow.
const PreviewRev = math.MaxInt64

// IsPreview reports whether a transaction is a preview: a dry run (see IsDryRun) in which all steps but
// the last are deletions at PreviewRev. A denied preview only answers a question, like /v1/access,
// whereas another denied dry run stops a command.
//
// A preview has no range steps. If a write has a reason attached, a range that has files gets an extra
// step, so the step numbers in the denial would reveal hidden files.
func IsPreview(steps []store.Step) bool {
	return IsDryRun(steps) && !slices.ContainsFunc(steps[:len(steps)-1], func(s store.Step) bool {
		return s.Kind != store.Del || s.Rev != PreviewRev
	})
}

// alsoDenied is the text in a preview's error that precedes the numbers of further denied steps, counted
// from 1.
const alsoDenied = ": also steps"

// explainDenial returns the error for the first denied step of a transaction. For a preview, the error
// also lists the later denied steps, so that a tool need not ask once for each.
func (u *User) explainDenial(v store.View, steps []store.Step, first int) error {
	if !IsPreview(steps) || first == len(steps)-1 {
		return ErrDenied
	}
	text := []byte(alsoDenied)
	for i := first + 1; i < len(steps); i++ {
		if !u.mayTake(v, &steps[i]) {
			text = fmt.Append(text, " ", i+1)
		}
	}
	return fmt.Errorf("%w%s", ErrDenied, text)
}

// AlsoDenied returns the indexes of the later steps that the denial of a preview names in its detail.
func AlsoDenied(detail string) (steps []int) {
	_, numbers, _ := strings.Cut(detail, alsoDenied)
	for number := range strings.FieldsSeq(numbers) {
		if n, err := strconv.Atoi(number); err == nil && n > 0 {
			steps = append(steps, n-1)
		}
	}
	return steps
}
