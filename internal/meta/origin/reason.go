package origin

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// The reason of a transaction is stored in only one of its changes, the carrier. It therefore needs no
// file, permission or format of its own, and the store keeps it with that change. A log finds the carrier
// among the changes of a revision, and shows the reason for the other changes too.

// MaxReason is the maximum length of a reason, in bytes. Such a reason fits into store.MaxFields
// together with the longest user name and a command's tag.
const MaxReason = 800

// CheckReason returns an error if a text cannot be a reason.
func CheckReason(text string) error {
	switch {
	case len(text) > MaxReason:
		return fmt.Errorf("the reason has %d bytes, and may have at most %d", len(text), MaxReason)
	case !utf8.ValidString(text):
		return errors.New("the reason is not valid UTF-8")
	}
	return nil
}

// Reason returns the reason in the fields of a change, or "" if this change does not store one.
func Reason(change []byte) string { return string(bytesOf(change, fieldReason)) }

// TakesReason reports whether a transaction's reason applies to its change of the file at path. It does
// not apply to the bookkeeping files in /ctl that accompany a write, because their readers may lack
// permission to read the written file.
func TakesReason(path string) bool {
	dir, _ := ctl.CutTop(path)
	return dir != ctl.Sessions && dir != ctl.Ended && dir != ctl.Links && dir != ctl.Deletions
}

// ReasonAt returns the reason of a revision in the history, or "".
func ReasonAt(v store.View, rev int64) string {
	for _, fields := range v.FieldsAt(rev) {
		if reason := Reason(fields); reason != "" {
			return reason
		}
	}
	return ""
}

// KeptReason reports whether the write that was just applied at rev has stored its reason, or has made
// no change that needs one. Only the result shows that: the step with the reason may have deleted a file
// that was already gone.
func KeptReason(v store.View, rev int64) bool {
	kept := true
	for ev := range v.ChangesAt(rev) {
		if bytesOf(ev.Fields, fieldReason) != nil {
			return true
		}
		kept = kept && !TakesReason(ev.Path)
	}
	return kept
}

// ExtraStep is the position of a step that AddReason has inserted, counted from 1, or 0.
type ExtraStep int32

// Renumber corrects the step number in a mutation's error, so that it refers to the steps that the
// client sent. A failure of the extra step is reported for the step after it.
func (extra ExtraStep) Renumber(err error) error {
	if extra == 0 {
		return err
	}
	if at, ok := errors.AsType[*store.StepError](err); ok && at.Step >= int(extra) {
		return &store.StepError{Step: at.Step - 1, Err: at.Err}
	}
	return err
}

// AddReason returns a mutation that has the same effect, and a reason. v is the present tree. If the
// mutation has no room for the reason, it stays as it is.
func AddReason(v store.View, mutation []byte, reason string) ([]byte, ExtraStep) {
	steps, err := store.DecodeSteps(mutation)
	if err != nil {
		return mutation, 0
	}
	field := protowire.AppendString(protowire.AppendTag(nil, fieldReason, protowire.BytesType), reason)
	i, file := findCarrier(v, steps, len(field))
	if i < 0 {
		return mutation, 0
	}

	var extra ExtraStep
	// A range deletion would copy the reason to every deleted file. Put the reason on a separate deletion
	// of the first file instead.
	if s := steps[i]; s.Kind == store.DelRange {
		steps = slices.Insert(steps, i, store.Step{Kind: store.Del, Path: file, Rev: s.Rev, Fields: s.Fields})
		extra = ExtraStep(i + 1)
	}
	steps[i].Fields = slices.Concat(steps[i].Fields, field)

	var with []byte
	if store.IsTxn(mutation) {
		with, err = store.EncodeTxn(steps)
	} else {
		with, err = store.EncodeStep(&steps[0])
	}
	if err != nil {
		return mutation, 0
	}
	return with, extra
}

// findCarrier chooses the step that will store the reason, and returns its index, or -1. The step needs
// room for size more bytes of fields, and should be certain to change a file. That is a set, or else the
// first deletion that finds a file in v. For a range deletion, findCarrier also returns that file.
func findCarrier(v store.View, steps []store.Step, size int) (step int, file string) {
	canCarry := func(s store.Step, kind store.StepKind) bool {
		return s.Kind == kind && len(s.Fields)+size <= store.MaxFields && TakesReason(s.Path)
	}
	if i := slices.IndexFunc(steps, func(s store.Step) bool { return canCarry(s, store.Set) }); i >= 0 {
		return i, ""
	}

	for i, s := range steps {
		if canCarry(s, store.Del) {
			if _, rev := v.Stat(s.Path); rev > 0 {
				return i, ""
			}
		} else if canCarry(s, store.DelRange) {
			if file := firstFileIn(v, s.Range()); file != "" {
				return i, file
			}
		}
	}
	// Fall back to any deletion: v may be stale, so the file may exist after all.
	return slices.IndexFunc(steps, func(s store.Step) bool { return canCarry(s, store.Del) }), ""
}

// firstFileIn returns the path of the first file in a range, or "".
func firstFileIn(v store.View, r store.Range) (path string) {
	all, err := store.CompileGlob(strings.TrimSuffix(r.Dir, "/") + "/**")
	if err != nil {
		return ""
	}
	outsideCtl := func(dir string) bool { return dir != ctl.Dir } // no range has these files, which can be many
	v.Search(store.Search{Glob: all, From: r.From, To: r.To, Enter: outsideCtl}, func(f *store.File) bool {
		if r.Contains(f.Path) {
			path = f.Path
		}
		return path == ""
	})
	return path
}
