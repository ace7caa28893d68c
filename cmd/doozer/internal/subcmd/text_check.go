package subcmd

import (
	"context"
	"errors"
	"flag"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/internal/text/editcheck"
	"github.com/ha/doozer/internal/undo"
)

// TextCheck is the check of JSON and YAML files before a write, with its flags.
type TextCheck struct {
	Strict    bool // invalid JSON is an error
	StrictAll bool // invalid JSON, invalid YAML and repeated keys are errors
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

// Check warns of broken JSON and YAML files, or returns as an error what the flags refuse.
func (c *TextCheck) Check(ctx context.Context, inv *Invocation, texts ...Text) error {
	problems, unchecked := c.findProblems(texts)
	if c.StrictAll && !c.Strict {
		if err := allowStoredDialects(ctx, inv.Client, texts, problems); err != nil {
			return err
		}
	}

	var refused, invalidJSON, others validate.Problems
	for i, problem := range problems {
		if problem == nil {
			continue
		}
		err := validate.Errorf("%s %v", texts[i].Path, problem)
		switch isJSON := problem.Kind == editcheck.InvalidJSON; {
		case c.StrictAll, c.Strict && isJSON:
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
		for _, noValue := range []error{client.ErrBadPath, client.ErrIsDir, client.ErrNotDir, client.ErrPermission} {
			if errors.Is(err, noValue) {
				return nil
			}
		}
		problems[i] = editcheck.CheckJSONLike(stored, texts[i].Value)
		return err
	})
}
