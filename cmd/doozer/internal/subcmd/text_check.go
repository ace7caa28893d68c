package subcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"path"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/internal/text/editcheck"
	"github.com/ha/doozer/internal/undo"
)

// TextCheck is the check of JSON and YAML files before a write, with its flags.
type TextCheck struct {
	Strict    bool // invalid JSON is an error
	StrictAll bool // invalid JSON, invalid YAML and repeated keys are errors

	// ForceFlag, if not empty, makes it an error to replace a text that parses by one that does not. It names
	// the flag that allows that.
	ForceFlag string
}

// Text is a value that is going to be written.
type Text struct {
	Path  string
	Value []byte
}

// AddFlags adds -strict and -strict-all.
func (c *TextCheck) AddFlags(fs *flag.FlagSet) {
	fs.BoolVar(&c.Strict, "strict", false, "write nothing if a .json file does not parse")
	fs.BoolVar(&c.StrictAll, "strict-all", false, "like -strict, also for .yaml and .yml files, and for repeated keys. "+
		"JSON may have comments or a BOM if the stored value has them")
}

// Check returns an error for broken JSON and YAML that would replace a valid text, or that the flags
// refuse. It warns of other broken files, which may be templates.
func (c *TextCheck) Check(ctx context.Context, inv *Invocation, texts ...Text) error {
	problems, unchecked := c.findProblems(texts)
	if c.StrictAll && !c.Strict {
		if err := allowStoredDialects(ctx, inv.Client, texts, problems); err != nil {
			return err
		}
	}

	damages, err := c.findDamages(ctx, inv.Client, texts, problems)
	if err != nil {
		return err
	}

	var refused, invalidJSON, others validate.Problems
	for i, problem := range problems {
		if damages[i] != "" {
			refused.Add(validate.Errorf("%s has a valid text, and %s (%s replaces it anyway)",
				texts[i].Path, damages[i], c.ForceFlag))
		}
		if problem == nil || damages[i] != "" {
			continue
		}
		err := validate.Errorf("%s %v", texts[i].Path, problem)
		switch isJSON := problem.Kind == editcheck.InvalidJSON; {
		case c.refuses(problem):
			refused.Add(err)
		case isJSON:
			invalidJSON.Add(err)
		default:
			others.Add(err)
		}
	}
	if err := invalidJSON.Err(); err != nil {
		inv.Warn("%v (-strict refuses that)", err)
	}
	if err := others.Err(); err != nil {
		inv.Warn("%v (-strict-all would refuse the value)", err)
	}
	if unchecked > 0 {
		inv.Report("the YAML of %s was not checked: beyond %d KiB, only -strict-all does that",
			FilesText(unchecked), c.yamlBudget(texts)>>10)
	}
	return refused.Err()
}

// refuses reports whether -strict or -strict-all makes a problem an error.
func (c *TextCheck) refuses(p *editcheck.Problem) bool {
	return c.StrictAll || c.Strict && p.Kind == editcheck.InvalidJSON
}

// findDamages returns, for each text that would break a valid stored value, what is wrong with it. It
// reads only the files whose new text has a problem that the flags do not refuse anyway.
func (c *TextCheck) findDamages(
	ctx context.Context, cl *client.Client, texts []Text, problems []*editcheck.Problem,
) ([]string, error) {
	damages := make([]string, len(texts))
	if c.ForceFlag == "" {
		return damages, nil
	}
	var doubtful []int
	for i, t := range texts {
		if problems[i] != nil && !c.refuses(problems[i]) || isBrokenUnnamedJSON(t) {
			doubtful = append(doubtful, i)
		}
	}
	return damages, undo.ForEach(len(doubtful), func(n int) error {
		i := doubtful[n]
		stored, _, err := cl.Get(ctx, texts[i].Path)
		if err != nil && !HasNoValue(err) {
			return err
		}
		if len(bytes.TrimSpace(stored)) > 0 && (problems[i] != nil || json.Valid(stored)) {
			damages[i] = editcheck.Check(texts[i].Path, stored, texts[i].Value).Text
		}
		return nil
	})
}

// isBrokenUnnamedJSON reports whether a file without an extension begins like JSON, and does not parse.
func isBrokenUnnamedJSON(t Text) bool {
	text := bytes.TrimSpace(t.Value)
	return path.Ext(t.Path) == "" && len(text) > 0 && (text[0] == '{' || text[0] == '[') && !json.Valid(text)
}

// HasNoValue reports whether a read has failed because the path has no value that the user can see. A check
// before a write then passes, and the write reports its own error.
func HasNoValue(err error) bool {
	return slices.ContainsFunc([]error{client.ErrBadPath, client.ErrIsDir, client.ErrNotDir, client.ErrPermission},
		func(refusal error) bool { return errors.Is(err, refusal) })
}

// maxUnaskedYAML is the largest single YAML value that is validated without -strict or -strict-all. It
// takes about as long to parse as a command takes to start and write one file.
const maxUnaskedYAML = 32 << 10

// yamlBudget returns how many bytes of YAML are checked without -strict-all. YAML takes many times
// longer to parse than to write, and a script may run one command per file. So a single file gets a
// smaller budget, unless -strict is given.
func (c *TextCheck) yamlBudget(texts []Text) int {
	if len(texts) == 1 && !c.Strict {
		return maxUnaskedYAML
	}
	return editcheck.MaxYAML
}

// findProblems returns the problem of each text, or nil, and the number of YAML texts that it skipped
// because they exceed the size limit of yamlBudget.
func (c *TextCheck) findProblems(texts []Text) (problems []*editcheck.Problem, unchecked int) {
	problems = make([]*editcheck.Problem, len(texts))
	yamlLeft := c.yamlBudget(texts)
	for i, t := range texts {
		if editcheck.IsYAML(t.Path) && !c.StrictAll {
			if len(t.Value) > yamlLeft {
				unchecked++
				continue
			}
			yamlLeft -= len(t.Value)
		}
		problems[i] = editcheck.CheckFile(t.Path, t.Value)
	}
	return problems, unchecked
}

// allowStoredDialects checks invalid JSON again, and accepts comments or a byte order mark if the stored
// value has them too.
func allowStoredDialects(ctx context.Context, c *client.Client, texts []Text, problems []*editcheck.Problem) error {
	return undo.ForEach(len(texts), func(i int) error {
		if problems[i] == nil || problems[i].Kind != editcheck.InvalidJSON {
			return nil
		}
		stored, _, err := c.Get(ctx, texts[i].Path)
		if HasNoValue(err) {
			return nil
		}
		problems[i] = editcheck.CheckJSONLike(stored, texts[i].Value)
		return err
	})
}
