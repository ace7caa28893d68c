package cli

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// run executes a line of a program whose verbs print their arguments, and returns what it prints.
func run(line string) (out, errs string, err error) {
	var stdout, stderr bytes.Buffer
	p := &Program{
		Name:         "prog",
		Brief:        "print",
		Usage:        "<verb>",
		Flags:        NewFlags(),
		Out:          &stdout,
		Errs:         &stderr,
		SwitchValues: !strings.HasPrefix(line, "three"),
	}

	to := p.Flags.String("to", "", "the `place`")
	verb := func(name string, least, most int, runs bool) *Verb {
		v := &Verb{
			Name:  name,
			Args:  "<arg>",
			Brief: "print",
			Min:   least,
			Max:   most,
			Runs:  runs,
			Flags: new(flag.FlagSet),
		}

		size := v.Flags.Int("size", 0, "the `size`")
		loud := v.Flags.Bool("loud", false, "be loud")
		v.Run = func(args, command []string) error {
			_, err := fmt.Fprintf(p.Out, "%s%v %v%d%t%s", name, args, command, *size, *loud, *to)
			return err
		}
		return v
	}

	one := verb("one", 0, 2, false)
	one.Flags.Bool("then", false, "run the command that follows")
	one.RunsAfter = "then"
	p.Groups = []Group{{Title: "Verbs", Verbs: []*Verb{one, verb("two", 1, 1, true), verb("three", 0, 0, false)}}}
	if args := strings.Fields(line); IsCompletion(args) {
		err = p.PrintCompletions(args)
	} else {
		err = p.Run(args)
	}
	return stdout.String(), stderr.String(), err
}

func TestLines(t *testing.T) {
	for line, want := range map[string]string{
		"one":                           "one[] []0false",
		"-size 3 one a --to=b -2":       "one[a -2] []3falseb",
		"one --loud -- -size --":        "one[-size --] []0true",
		"one -loud=false a -then -x -v": "one[a] [-x -v]0false",
		"two a b -size 3 -- c":          "two[a] [b -size 3 -- c]0false",
		"two -size 3 a -loud b":         "two[a] [b]3true",
		"two a -- -b":                   "two[a] [-b]0false",
	} {
		out, errs, err := run(line)
		assert.Equal(t, nil, err, line)
		assert.Equal(t, want+errs, out, line)
	}
}

// TestZeroDefaultsAreHidden has flags whose usage explains what 0 means.
func TestZeroDefaultsAreHidden(t *testing.T) {
	fs := new(flag.FlagSet)
	fs.Duration("age", 0, "the `time`; 0: no limit")
	fs.Int("number", 0, "the `number`; 0: no limit")
	fs.Duration("wait", time.Second, "the `time`")
	assert.Equal(t,
		[]Item{
			{"-age <time>", "the time; 0: no limit"},
			{"-number <number>", "the number; 0: no limit"},
			{"-wait <time>", "the time (default 1s)"},
		}, FlagItems(fs))
}

func TestWrongLines(t *testing.T) {
	for line, want := range map[string]string{
		"-x one":         "there is no flag -x (prog help)",
		"one -size":      "-size needs a value",
		"one -v=true":    "-v takes no value",
		"one -then=true": "-then takes no value",
		"one -loud=yes":  `-loud: "yes" is neither true nor false`,
		"three -then":    "three takes no -then (prog help three)",
		"three a":        "usage: prog three <arg>",
		"three -loud=no": "-loud takes no value",
		"one -to=":       "-to: the value is empty: is a variable not set? Leave the flag out if you do not need it",
		"two a":          "usage: prog two <arg>",
		"tow":            "there is no subcommand tow (is it two? See prog help)",
		"thr":            "there is no subcommand thr (is it two, or three? See prog help)",
		"x":              "there is no subcommand x (prog help lists them)",
	} {
		_, errs, err := run(line)
		assert.T(t, errors.As(err, new(UsageError)), line)
		assert.Equal(t, want, err.Error(), line)
		assert.Equal(t, "", errs, line)
	}
}

// Without a verb the program lists its verbs, but not where a script reads its output.
func TestNoVerb(t *testing.T) {
	list, _, err := run("help")
	assert.Equal(t, nil, err)
	out, errs, err := run("")
	assert.Equal(t, "", out)
	assert.Equal(t, list, errs)
	assert.Equal(t, UsageError(""), err)
	Report(nil, "prog", err) // writes nothing
}

func TestCompletions(t *testing.T) {
	for line, want := range map[string]string{
		"__complete t":               "two\tprint\nthree\tprint\n:4\n",
		"__completeNoDesc t":         "two\nthree\n:4\n",
		"__complete -t":              "-to\tthe place\n:4\n",
		"__complete one --l":         "--loud\tbe loud\n:4\n",
		"__complete one -size 3":     ":0\n",
		"__complete two a b":         ":0\n",
		"__complete one a -then b c": ":0\n",
		"__complete -x one a":        "",
		"__complete four a":          "",
		"__complete help fl":         "flags\n:4\n",
	} {
		out, errs, err := run(line)
		assert.Equal(t, nil, err, line)
		assert.Equal(t, want+errs, out, line)
	}
}

// Flags that three verbs have are explained once, and named where they are of use.
func TestCommonFlags(t *testing.T) {
	out, _, _ := run("one -h")
	assert.T(t, strings.HasSuffix(out,
		"Flags:\n\n  -then  run the command that follows\n\nCommon flags: -loud, -size (prog help flags).\n"), out)
	out, _, _ = run("help flags")
	assert.T(t, strings.Contains(out, "\n  -size <size>  the size\n"), out)
}

func TestTroff(t *testing.T) {
	text := "First,\n.conf, 'x' and\n'y'.\n\nThen -a:\n\n    $ cmd \\\n    .out\n\n- one\n  item\n- two\n"
	assert.Equal(t,
		"First,\n\\&.conf, 'x' and\n\\&'y'.\n.PP\nThen \\-a:\n.PP\n.nf\n    $ cmd \\e\n    .out\n.fi\n.IP \\(bu 2\none\nitem\n.IP \\(bu 2\ntwo\n",
		troffText(text))
}

func TestColumns(t *testing.T) {
	long := strings.Repeat("word ", 15)
	items := []Item{{"-a", "short"}, {"-longer <value>", long}, {"-longest <of-all-names>", "last"}}
	assert.Equal(t, "  -a                  short\n"+
		"  -longer <value>     word word word word word word word word word word word\n"+
		"                      word word word word\n"+
		"  -longest <of-all-names>\n                      last\n", formatColumns(items))
}

func TestReport(t *testing.T) {
	var out bytes.Buffer
	Report(&out, "prog", errors.Join(errors.New("one"), errors.New("two \x1b[0m doozer:?sk=SECRET")))
	assert.T(t, strings.HasPrefix(out.String(), `prog: one; two \x1b[0m doozer:?`), out.String())
	assert.T(t, !strings.Contains(out.String(), "SECRET"))
}

func TestRepeatedSelectionIsRefused(t *testing.T) {
	out, _, err := run("-to a one -to=b --to c -size 2")
	assert.Equal(t, UsageError("-to is given more than once, but takes one value"), err)
	assert.Equal(t, "", out)

	out, errs, err := run("one -to c -to c -size 1 -size 2")
	assert.Equal(t, nil, err)
	assert.Equal(t, "one[] []2falsec", out+errs)
}
