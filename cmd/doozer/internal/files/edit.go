package files

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/child"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/text/editcheck"
	"github.com/ha/doozer/proto"
)

// EditVerb is "doozer edit".
var EditVerb = subcmd.Verb{
	Name: "edit", Args: "<path>", Min: 1, Max: 1, Formats: "json", Durable: true, CleansUpOnSignal: true,
	TakesLocks: true, AwaitsFleet: true,
	Force: "write an empty or broken text without asking",
	Brief: "change a file in your editor",
	Help: `Opens the file in EDITOR, or else in VISUAL or vi. Writes the text by
compare-and-set, and prints the new revision. A missing file is created.

    $ EDITOR='code --wait' doozer edit /config/app.json
    25

- Nothing is written if the text is unchanged, or the editor fails.
- doozer asks first if the text is now empty, or breaks a .json, .yaml or .yml
  file. Without a terminal, the checks of "doozer put" decide.
- A file with a TTL needs -keep-ttl to stay temporary, and a file of another
  program's session -keep-session. With -persistent, either file lasts.
- After any error, your changes stay in a local file, which the message names.
- If the value had no final newline, one that the editor adds is removed.
- -t limits the read and the write, not the editor.
- Exit status 1: you declined. 5: the file was written or deleted meanwhile.
  64: the file has a TTL or a session. 65: the text was refused.
`,
	Setup: func(flags *flag.FlagSet) subcmd.Action {
		var e editing
		flags.BoolVar(&e.keepsTTL, "keep-ttl", false, "keep the file's TTL, which starts again")
		e.addFlags(flags)
		return e.editFile
	},
}

// editing has the flags of edit.
type editing struct {
	lifetimeChoice
	keepsTTL bool
}

func (e *editing) editFile(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	path := args[0]
	editor := strings.TrimSpace(cmp.Or(os.Getenv("EDITOR"), os.Getenv("VISUAL")))
	if editor == "" && !cli.IsTerminal(inv.In) {
		return subcmd.UsageError("edit needs a terminal, or EDITOR; to write standard input, use: doozer put <path> -")
	}
	old, rev, err := inv.Client.Get(ctx, path)
	if err == nil {
		err = e.checkLasts(ctx, inv, path, "-keep-ttl", e.keepsTTL)
	}
	if err != nil {
		return err
	}
	inv.HangUp() // reconnect after the editor exits, so that an outage meanwhile does not matter

	draft, err := createDraft(path, old)
	if err != nil {
		return fmt.Errorf("edit %s: %w", path, err)
	}
	err = runEditor(inv, editor, draft)
	text, readErr := readDraft(draft)
	if readErr != nil {
		return fmt.Errorf("edit %s: nothing was written: %w", path, cmp.Or(err, readErr))
	}
	text = trimAddedLineEnd(old, text)
	if err == nil && len(text) > proto.MaxValue {
		err = client.ErrValueTooLarge
	}

	isChanged := !bytes.Equal(text, old)
	switch {
	case err != nil:
		err = fmt.Errorf("edit %s: nothing was written: %w", path, err)
	case isChanged:
		if err = confirmEdit(inv, path, old, text); err == nil {
			err = e.writeEdited(inv, path, rev, text)
		}
	default:
		inv.Report("%s is unchanged: nothing was written", path)
		err = prepareUnchangedWait(inv, path)
	}
	if err != nil && isChanged {
		return fmt.Errorf("%w; your text is kept in %s", err, draft)
	}
	os.Remove(draft)
	return err
}

// prepareUnchangedWait connects again if -wait is to wait for a file that the editor has not changed.
func prepareUnchangedWait(inv *subcmd.Invocation, path string) error {
	if !inv.AwaitsFleet {
		return nil
	}
	ctx, cancel := inv.WithTimeLimit()
	defer cancel()
	noteUnchanged(inv, path)
	return subcmd.InTime(ctx, inv.Connect(ctx, false))
}

// createDraft writes a value to a temporary file that only its owner can read. The file has the
// extension of path, from which editors choose the syntax.
func createDraft(path string, value []byte) (name string, err error) {
	extension, _, _ := strings.Cut(filepath.Ext(path), ":") // Windows allows no colon
	f, err := os.CreateTemp("", fmt.Sprintf("doozer-edit-*%.20s", extension))
	if err != nil {
		return "", err
	}
	_, err = f.Write(value)
	if err = errors.Join(err, f.Close()); err != nil {
		os.Remove(f.Name())
	}
	return f.Name(), err
}

// readDraft reads the edited file. It stops just beyond the largest size of a value.
func readDraft(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, int64(proto.MaxValue+len("\r\n")+1)))
}

// trimAddedLineEnd removes the LF or CR LF with which an editor ends the last line, if the old value
// had none. A CR with which that value ended stays.
func trimAddedLineEnd(old, text []byte) []byte {
	trimmed, hasLineEnd := bytes.CutSuffix(text, []byte("\n"))
	if !hasLineEnd || len(old) == 0 || bytes.HasSuffix(old, []byte("\n")) {
		return text
	}
	finalCRs := func(b []byte) int { return len(b) - len(bytes.TrimRight(b, "\r")) }
	if finalCRs(trimmed) > finalCRs(old) {
		return trimmed[:len(trimmed)-1]
	}
	return trimmed
}

// confirmEdit returns an error for an edit that is probably a mistake, unless the user wants it.
func confirmEdit(inv *subcmd.Invocation, path string, old, text []byte) error {
	found := editcheck.Check(path, old, text)
	if found.Notice != "" {
		inv.Report("%s: %s", path, found.Notice)
	}
	if found.Text == "" || inv.Force {
		return nil
	}
	canAsk := cli.IsTerminal(inv.In) && cli.IsTerminal(inv.Errs)
	if !canAsk && !editcheck.IsBlank(old) {
		return validate.Errorf("edit %s: nothing was written: %s (-f writes it anyway)", path, found.Text)
	}
	inv.Warn("%s: %s", path, found.Text)
	if !canAsk { // as for put, a new file may be a template
		return nil
	}
	return inv.Confirm(inv.Life, "Write it anyway?", "edit "+path+": nothing was written")
}

// runEditor opens a file in an editor, which is a shell command, or "" for the system's editor.
func runEditor(inv *subcmd.Invocation, editor, file string) error {
	// The trap keeps the shell alive if the user presses Ctrl-C in an editor that handles that key
	// itself.
	inv.Command = []string{"sh", "-c", "trap : INT QUIT; " + cmp.Or(editor, "vi") + ` "$@"`, "sh", file}
	if runtime.GOOS == "windows" {
		inv.Command = append(strings.Fields(cmp.Or(editor, "notepad")), file)
	}
	err := inv.OrInterrupted(inv.RunGiven(inv.Life, nil))
	if ended, ok := errors.AsType[child.EndedError](err); ok {
		return subcmd.ExitError{
			Status: ended.Status, Err: fmt.Errorf("the editor has exited with status %d", ended.Status),
		}
	}
	return err
}

// writeEdited connects again, and writes a file if it still has the revision rev.
func (e *editing) writeEdited(inv *subcmd.Invocation, path string, rev int64, text []byte) error {
	ctx, cancel := inv.WithTimeLimit()
	defer cancel()
	err := inv.Connect(ctx, false)
	txn, begun := new(client.Txn), time.Now()
	if e.isPersistent {
		txn.SetPersistent(path, rev, text)
	} else {
		txn.Set(path, rev, text)
	}
	if err == nil {
		rev, err = inv.Writer().Commit(ctx, txn)
	}
	switch {
	case errors.Is(err, client.ErrRevMismatch):
		return subcmd.Mismatchf("edit %s: nothing was written: the file has changed meanwhile", path)
	case errors.Is(err, client.ErrPermission):
		return fmt.Errorf("edit %s: nothing was written: %w", path, client.ErrPermission)
	case err != nil:
		return subcmd.InTime(ctx, subcmd.NameVerb("edit "+path, err))
	}
	noteWrite(inv, path, text, rev, begun)
	return inv.PrintRev(path, rev)
}
