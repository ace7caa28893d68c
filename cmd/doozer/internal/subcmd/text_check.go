package subcmd

import (
	"context"
	"errors"
	"flag"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/text/editcheck"
	"github.com/ha/doozer/internal/undo"
)

// TextCheck applies the rule of package editcheck for JSON and YAML files before a write.
type TextCheck struct {
	StrictAll bool // -strict-all: a broken text is an error even if the file has no valid value
	Strict    bool // -strict: a .json file has to be standard JSON, whatever value it has now

	// ForceFlag, if not empty, makes it an error to replace a text that parses by one that does not. It names
	// the flag that allows that.
	ForceFlag string
}

// Text is a value that is going to be written.
type Text struct {
	Path  string
	Value []byte
}

// AddFlags adds -strict-all, and the unlisted -strict.
func (c *TextCheck) AddFlags(fs *flag.FlagSet) {
	fs.BoolVar(&c.StrictAll, "strict-all", false, "check the new value even if the file is new, or does not parse now")
	fs.BoolVar(&c.Strict, "strict", false, cli.Unlisted)
}

// Check returns an error for broken JSON and YAML that would replace a valid text, or that the flags
// refuse. It warns of other broken files, which may be templates.
func (c *TextCheck) Check(ctx context.Context, inv *Invocation, texts ...Text) error {
	var doubtful []doubtfulText
	for _, t := range texts {
		if problem := editcheck.CheckFile(t.Path, t.Value); problem != nil {
			doubtful = append(doubtful, doubtfulText{Text: t, problem: problem})
		}
	}
	err := undo.ForEach(len(doubtful), func(i int) (err error) {
		doubtful[i].stored, err = inv.StoredValue(ctx, doubtful[i].Path)
		return err
	})
	if err != nil {
		return err
	}

	var refused, tolerated validate.Problems
	for _, t := range doubtful {
		if problem := c.strictProblem(t); problem != nil {
			refused.Add(validate.Errorf("%s %v", t.Path, problem))
			continue
		}
		switch found := editcheck.Check(t.Path, t.stored, t.Value); {
		case found == editcheck.Warning{}:
		case found.Text != "" && c.ForceFlag != "" && !editcheck.IsBlank(t.stored):
			refused.Add(validate.Errorf("%s has a valid text, and %s (%s replaces it anyway)", t.Path, found.Text, c.ForceFlag))
		default:
			tolerated.Add(validate.Errorf("%s %v", t.Path, t.problem))
		}
	}
	if err := tolerated.Err(); err != nil {
		inv.Warn("%v (-strict-all refuses that)", err)
	}
	return refused.Err()
}

// doubtfulText is a text with a problem. The stored value decides whether that problem is a mistake.
type doubtfulText struct {
	Text
	problem *editcheck.Problem
	stored  []byte
}

// strictProblem returns the problem for which the flags refuse a text, or nil.
func (c *TextCheck) strictProblem(t doubtfulText) *editcheck.Problem {
	switch isJSON := t.problem.Kind == editcheck.InvalidJSON; {
	case c.Strict && isJSON, c.StrictAll && !isJSON:
		return t.problem
	case c.StrictAll:
		return editcheck.CheckJSONLike(t.stored, t.Value)
	}
	return nil
}

// StoredValue reads a file for a check before a write. The value is nil if HasNoValue is true for the error.
func (inv *Invocation) StoredValue(ctx context.Context, path string) ([]byte, error) {
	value, _, err := inv.Client.Get(ctx, path)
	if HasNoValue(err) {
		return nil, nil
	}
	return value, err
}

// HasNoValue reports whether a read has failed because the path has no value that the user can see. A check
// before a write then passes, and the write reports its own error.
func HasNoValue(err error) bool {
	return slices.ContainsFunc([]error{client.ErrBadPath, client.ErrIsDir, client.ErrNotDir, client.ErrPermission},
		func(refusal error) bool { return errors.Is(err, refusal) })
}
