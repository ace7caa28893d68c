package files

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/jsonlines"
	"github.com/ha/doozer/internal/text/lazy"
	"github.com/ha/doozer/internal/text/strictjson"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/store"
)

// TxnVerb is "doozer txn".
var TxnVerb = subcmd.Verb{
	Name: "txn", Args: "[step...]", Max: -1, Formats: "json", Durable: true, TakesLocks: true,
	Brief: "make several changes in one transaction",
	Help: `Applies all steps at one revision, or none, and prints the revision. Each
argument is a step, or else each line of standard input. Blank lines and #
comments are skipped.

  check <path> <rev>        require exactly this revision; 0: the file must not
                            exist; -1: it must exist
  set <path> <rev> <value>  write the rest of the step, after one space
  set-persistent <path> <rev> <value>
                            the same, and remove the file's TTL or session
  del <path> <rev>          delete a file

    $ doozer txn 'set /db/master 21 10.0.0.2' 'del /old -1'
    25
    $ doozer txn <<.
    set /a 0 a value
    {"op":"set","path":"/b","rev":-1,"value":"two\nlines\n"}
    .
    26

- A step can be a JSON object, with "value" or "base64". These exist only as
  JSON:
  {"op":"compare","path":"/a","of":"writes","is":"<=","rev":9}
  {"op":"compare-range","path":"/dir","of":"files","is":"=","rev":2}
  {"op":"del-range","path":"/dir","rev":-1}
- set and del treat <rev> as "doozer set" and "doozer del" do.
- All steps see the tree as it was before. Each path can be changed once.
- The limits are 512 steps and 2 MiB of values.
`,
	Run:      commitTxn,
	Complete: subcmd.ByPosition(),
}

func commitTxn(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	var st steps
	var err error
	if len(args) > 0 {
		err = st.addArgs(args)
	} else {
		err = st.addLines(inv.ReadStdin(ctx))
	}
	if err != nil {
		return err
	}
	if st.txn.Len() == 0 {
		return subcmd.UsageError("the transaction has no steps (doozer help txn)")
	}

	rev, err := inv.Writer().Commit(ctx, &st.txn)
	if err != nil {
		return err
	}
	return inv.PrintField("rev", rev)
}

// steps builds a transaction.
type steps struct {
	txn  client.Txn
	size int // the bytes of all values
}

// addArgs adds the steps in the arguments.
func (s *steps) addArgs(args []string) error {
	for _, arg := range args {
		if len(args) > 1 && slices.Contains([]string{"check", "set", "set-persistent", "del"}, arg) {
			return cli.Usagef("step %d is only %q: quote each step, as in 'set /a 0 value'", s.txn.Len()+1, arg)
		}
		if err := s.addStep(arg); err != nil {
			return wrongStep(cli.ExitUsage, fmt.Errorf("step %d: %w", s.txn.Len()+1, err))
		}
	}
	return nil
}

// addLines adds the steps in the lines of in, until one is wrong.
func (s *steps) addLines(in io.ReadCloser) error {
	defer in.Close()
	lines := bufio.NewScanner(textfile.NewReader(in))
	lines.Buffer(nil, validate.MaxLine)
	n := 1
	for ; lines.Scan(); n++ {
		line := strings.TrimSuffix(lines.Text(), "\r")
		if strings.TrimSpace(line) == "" || strings.HasPrefix(line, "#") {
			continue
		}
		err := textfile.ErrCROnly
		if !loneCR().MatchString(line) {
			err = s.addStep(line)
		}
		if err != nil {
			return wrongStep(subcmd.ExitData, fmt.Errorf("line %d: %w", n, err))
		}
	}

	if lines.Err() == bufio.ErrTooLong {
		return fmt.Errorf("line %d: %w", n, client.ErrValueTooLarge)
	}
	return lines.Err()
}

// loneCR matches a carriage return before another step, which reveals input with CR-only line ends.
var loneCR = lazy.Regexp(`\r\s*(check|set|del|\{)`)

// wrongStep gives err an exit status. But client.ErrValueTooLarge keeps the status that it has when a
// node returns it.
func wrongStep(status int, err error) error {
	if errors.Is(err, client.ErrValueTooLarge) {
		return err
	}
	return subcmd.ExitError{Status: status, Err: err}
}

func (s *steps) addStep(line string) error {
	st, err := parseStep(line)
	if err != nil {
		return err
	}

	value := st.Bytes()
	s.size += len(value)
	switch {
	case s.txn.Len() == store.MaxSteps:
		return fmt.Errorf("a transaction has at most %d steps", store.MaxSteps)
	case s.size > store.MaxValue && len(value) <= store.MaxValue:
		return fmt.Errorf("the values of all steps together exceed the limit: %w", client.ErrValueTooLarge)
	case s.size > store.MaxValue:
		return client.ErrValueTooLarge
	}

	r := client.Range{Dir: st.Path, From: st.From, To: st.To}
	of, is := client.Property(st.parsed.Of), client.Order(st.parsed.Is)
	switch kind := st.parsed.Kind; {
	case kind == store.Check:
		s.txn.Check(st.Path, *st.Rev)
	case st.parsed.Persistent:
		s.txn.SetPersistent(st.Path, *st.Rev, value)
	case kind == store.Set:
		s.txn.Set(st.Path, *st.Rev, value)
	case kind == store.Del:
		s.txn.Del(st.Path, *st.Rev)
	case kind == store.DelRange:
		s.txn.DelRange(r, *st.Rev)
	case kind == store.CompareRange && st.parsed.Of == store.Value:
		s.txn.CompareRangeValue(r, is, value)
	case kind == store.CompareRange:
		s.txn.CompareRange(r, of, is, *st.Rev)
	case st.parsed.Of == store.Value:
		s.txn.CompareValue(st.Path, is, value)
	default:
		s.txn.Compare(st.Path, of, is, *st.Rev)
	}
	return nil
}

// step is a step of a transaction.
type step struct {
	strictjson.StepKind
	Path string
	Rev  *int64
	jsonlines.Body

	parsed store.Step // the parsed form of StepKind
}

// parseStep parses a step in the form of words or of a JSON object. It returns an error if a part
// of the step is missing or superfluous. No error quotes the line, which can have a secret.
func parseStep(line string) (st step, err error) {
	line = strings.TrimLeft(line, " \t")
	isObject := strings.HasPrefix(line, "{")
	if isObject {
		fields := st.Fields()
		fields["path"], fields["rev"], fields["value"], fields["base64"] = &st.Path, &st.Rev, &st.Value, &st.Base64
		err = strictjson.Read([]byte(line), fields)
	} else {
		err = st.parseWords(line)
	}
	if err != nil {
		return st, err
	}

	st.parsed, err = st.Step()
	switch kind := st.parsed.Kind; {
	case !isObject && kind > store.Del:
		err = fmt.Errorf("%s has to be a JSON object (doozer help txn)", st.Op)
	case err != nil && isObject && st.Op != "":
	case err != nil:
		err = errors.New("expected check <path> <rev>, set or set-persistent <path> <rev> <value>, or del <path> <rev>")
	case st.parsed.Of == store.Value:
		err = st.Check()
	case kind != store.Set && (st.Value != nil || st.Base64 != nil):
		err = errors.New("this step takes no value")
	case st.Rev == nil:
		err = errors.New("the step has no revision")
	case *st.Rev < client.Clobber:
		err = fmt.Errorf(`"%d" is not a revision`, *st.Rev)
	case kind == store.Set && !isObject && st.Value == nil:
		err = errors.New("there is no value (for an empty value, put a space after the revision)")
	case kind == store.Set:
		err = st.Check()
	}
	return st, err
}

// parseWords parses a step whose parts have blanks between them. The value is everything after one
// blank, also if that is empty.
func (st *step) parseWords(line string) (err error) {
	var rev, value string
	st.Op, line, _ = cutWord(line)
	st.Path, line, _ = cutWord(line)
	rev, value, hasValue := cutWord(line)
	if rev != "" {
		st.Rev, err = subcmd.ParseRev(rev)
	}
	if isSet := strings.HasPrefix(st.Op, "set"); hasValue && (isSet || strings.TrimSpace(value) != "") {
		st.Value = &value
	}
	return err
}

// cutWord splits a line at the first blank after its first word.
func cutWord(line string) (word, rest string, found bool) {
	line = strings.TrimLeft(line, " \t")
	if i := strings.IndexAny(line, " \t"); i >= 0 {
		return line[:i], line[i+1:], true
	}
	return line, "", false
}
