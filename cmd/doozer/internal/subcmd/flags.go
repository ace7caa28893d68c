package subcmd

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/text/quantity"
)

// GlobalFlags adds the flags of all verbs.
func (inv *Invocation) GlobalFlags(fs *flag.FlagSet) {
	fs.Var(WordFlag{Parse: inv.setAddr}, "a",
		"the `address` of a node, or several with commas: host:port, or host for port 8046 (default: DOOZER_URI, the "+
			"client file, or else "+cli.DefaultAddr+")")
	inv.File.AddFlag(fs)
	inv.TLS.Flags(fs)
	fs.Var(LimitFlag(&inv.Limit), "t", "give up after this `time`: seconds, or with a unit, as in 300ms or 2m")
	fs.Var(ChoiceFlag(&inv.color, "auto", "auto", "always", "never"), "color",
		"`when` to print colours: always, never or auto")
}

// addFlags adds the flags that several verbs have in common.
func (v *Verb) addFlags(fs *flag.FlagSet, inv *Invocation) {
	switch {
	case v.AtRev && v.Waits:
		fs.Func("r", "start at this `revision` (default: the next change)", inv.setRev)
	case v.AtRev:
		fs.Func("r", cmp.Or(v.Rev, "read at this `revision`, waiting for it if necessary"),
			inv.setRev)
		fs.Var(WordFlag{Parse: inv.setTime}, "at", "read at this `time`: "+quantity.PastForms)
	}
	if v.AtNode {
		fs.BoolVar(&inv.Local, "local", false, "read this node's state, even without quorum. It can be stale")
	}
	if v.Durable {
		fs.BoolVar(&inv.Durable, "durable", false, "wait until a quorum has the write on disk, even in fast mode")
	}
	if v.Durable && !v.Trial {
		AddReasonFlag(fs, inv)
	}
	if v.AwaitsFleet {
		fs.BoolVar(&inv.AwaitsFleet, "wait", false, `wait until the programs that follow the files run them: see "doozer help watchers"`)
	}
	if v.TakesLocks {
		fs.BoolVar(&inv.Now, "now", false, nowHelp)
	}

	if v.Formats != "" {
		formats := strings.Split(inText+", "+v.Formats, ", ")
		fs.Var(ChoiceFlag(&inv.Format, "", formats...), "o",
			"the `format`: text; json, one object per line; or raw, values only")
	}
	if v.Force != "" {
		fs.BoolVar(&inv.Force, "f", false, v.Force)
	}
	if v.GroupFlags != nil {
		v.GroupFlags(fs, inv)
	}
}

// Reason returns the text of -m, or "".
func (inv *Invocation) Reason() string { return inv.reason.Text() }

// AddReasonFlag adds -m, the reason that is stored with a write. A verb that writes but takes no
// -durable sets Verb.GroupFlags to this function.
func AddReasonFlag(fs *flag.FlagSet, inv *Invocation) { inv.reason.AddFlag(fs) }

func (inv *Invocation) setAddr(addr string) error {
	inv.Addr = addr
	inv.Addrs++
	return nil
}

func (inv *Invocation) setRev(text string) (err error) {
	inv.Rev, err = ParseRev(text)
	if err == nil && *inv.Rev < 0 {
		err = fmt.Errorf("%q is not a revision to read at: use 0 or higher", text)
	}
	return err
}

func (inv *Invocation) setTime(text string) (err error) {
	inv.atText = text
	inv.At, err = cli.ParsePast(text, time.Now())
	return err
}

// WordFlag is a flag with a parse function, as with flag.Func. Shell completion offers its Words, which
// may be empty, instead of local file names.
type WordFlag struct {
	Parse     func(text string) error
	Words     []string
	ByDefault string // the default value that the help shows
}

// Set implements flag.Value.
func (f WordFlag) Set(text string) error { return f.Parse(text) }

// String implements flag.Value.
func (f WordFlag) String() string { return f.ByDefault }

// Values returns the words that a shell offers.
func (f WordFlag) Values() []string { return f.Words }

// ChoiceFlag returns a flag whose value is one of some words.
func ChoiceFlag(value *string, byDefault string, words ...string) WordFlag {
	choose := func(text string) error {
		if !slices.Contains(words, text) {
			return fmt.Errorf("%q is not one of %s", text, strings.Join(words, ", "))
		}
		*value = text
		return nil
	}
	return WordFlag{choose, words, byDefault}
}

// ParseRev parses a revision in an argument. Its errors are usage errors.
func ParseRev(s string) (*int64, error) {
	rev, err := strconv.ParseInt(s, 10, 64)
	if err != nil { // do not echo the argument, which is probably a misplaced value
		return nil, UsageError("the revision has to be a number, as in 16385, or 0 or -1")
	}
	if rev < client.Clobber {
		return nil, cli.Usagef("%.40q is not a revision, as in 16385, or 0 or -1", s)
	}
	return &rev, nil
}

// LimitFlag returns a flag with a time: a number of seconds, or a duration in the form of Go.
func LimitFlag(limit *time.Duration) WordFlag {
	set := func(text string) (err error) {
		if *limit, err = quantity.ParseSeconds(text); err == nil && *limit <= 0 {
			err = fmt.Errorf("%.40q is not above zero: write a positive time, as in 5 or 300ms", text)
		}
		return err
	}
	return WordFlag{Parse: set, ByDefault: limit.String()}
}
