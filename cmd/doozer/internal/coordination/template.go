package coordination

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/child"
	"github.com/ha/doozer/cmd/doozer/internal/localfile"
	"github.com/ha/doozer/cmd/doozer/internal/render"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/text/textfile"
)

// TemplateVerb is "doozer template".
var TemplateVerb = subcmd.Verb{
	Name: "template", Args: "<template> <file|->", Min: 2, Max: 2,
	CleansUpOnSignal: true, Connects: true, SurvivesOutage: true,
	Brief: "render a template on each change",
	Help:  templateHelp,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		r := &rendering{}
		fs.BoolVar(&r.source.once, "once", false, "render once, and exit")
		r.checks.addFlag(fs, "check", "a shell `command` that validates DOOZER_FILE")
		fs.StringVar(&r.reload, "reload", "", "a shell `command` to run when the file has changed")
		fs.Var(subcmd.LimitFlag(&r.checkTimeout), "check-timeout", "-check is stopped, and fails, after this `time`")
		fs.Var(subcmd.LimitFlag(&r.reloadTimeout), "reload-timeout", "-reload is stopped, and fails, after this `time`")
		fs.StringVar(&r.glob, "glob", "",
			"the files that the template may use, a `glob` (default: all outside of /ctl)")
		fs.Var(&r.mode, "mode", cli.FileModeHelp)
		r.pace.addQuietFlags(fs)
		r.pace.addSpreadFlag(fs, "new text")
		r.source.addSavedFlags(fs)
		return r.run
	},
	Complete: subcmd.ByPosition(subcmd.LocalFile, subcmd.LocalFile),
}

const templateHelp = `Renders a Go text/template to a file, and again whenever a file that it reads
changes. The file - means standard output. Functions:

  getv "/a"          the value of a file; getv "/a" "x": "x" if it is not there
  get "/a"           the file: .Path .Value .Rev
  gets "/a/*"        the files that match, or that are below a directory;
                     getvs "/a/*": their values
  ls "/a"            the names in a directory; lsdir "/a": those of directories
  tree "/a"          a directory as nested data, for . and toYaml; each value
                     is a text
  exists "/a"        whether there is such a file
  service "web"      the valid instances in /services/web, or in a directory.
                     Each prints as host:port, and has .ID .Host .Port .Weight
                     .Priority .Tags .Meta, .Warning if its check warns, and
                     .Standby if a better one is listed
  withTag "eu"       selects instances: service "web" | withTag "eu";
                     withoutTag selects the others. Both ignore case
  json .Value        JSON as data, for . and index; it may have comments. Its
                     numbers keep their digits, and compare with others by value
  env "HOME"         the environment
  base dir trim upper lower

The next functions take the text first, unlike in Sprig, so they take no pipe.
In a pipeline, use the form on the right:

  replace .Value "-" "_"     .Value | replaceAll "-" "_"
  split .Value ","           .Value | splitList ","
  join (ls "/a") ","         ls "/a" | joinList ","
  contains .Value "x"        .Value | hasText "x"

These have the names of Sprig and Helm, but bad input is an error:

  fromJson fromYaml            text as data, like json
  toJson toPrettyJson toYaml   data as text
  quote                        in double quotes, with Go's escapes
  hasPrefix hasSuffix          the text comes last: .Value | hasPrefix "eu-"
  b64enc b64dec                base64; get "/a" | b64enc has the exact bytes
  indent 4, nindent 4          indent each line; nindent begins a new one first
  .port | default 80           80 if .port is missing, null, empty, false or 0
  add add1 sub mul div mod     integers, also from text: add (getv "/port") 1
  max min int                  int drops a fraction
  addf subf mulf divf          numbers with fractions

For example:

    $ cat upstream.tmpl
    upstream app {
    {{range service "app"}}{{if not .Standby}}  server {{.}}; # {{.ID}}
    {{end}}{{end}}}
    $ doozer template -reload 'nginx -s reload' upstream.tmpl upstream.conf

A -check gets the new text in a temporary file, which DOOZER_FILE names. Use
single quotes, so that your own shell leaves the variable alone:

    $ doozer template -check 'jq empty "$DOOZER_FILE"' app.tmpl app.json

- All values are from one revision. doozer watches -glob, or else the common
  parent of the files read. Reading or listing outside -glob is an error.
- A listing omits the files that you may not read, and fails if all is
  forbidden. Reading a single forbidden file fails, even with a default.
- If you lose access to a file later, rendering fails, and the last text stays.
- Printing a JSON null is an error. Give it a default. Joining one warns.
- In YAML, no and off are texts, and a condition fails if they have no
  quotes. toYaml adds no quotes to what fromYaml has read without them.
- YAML's 0640 prints as 0640, counts as octal, and is a string for toJson.
  0x1F, 1_000 and +1 keep their digits too, but toJson prints 31, 1000 and 1.
- When the text changes, each -check runs, the file is replaced atomically, and
  -reload runs. A bind mount, or a file in a read-only directory, is written in
  place. The file cannot be a pipe, a device or the template.
- A single change is applied at once. Further changes of the text wait until
  none has come for -quiet-period, so a burst causes few reloads. -spread
  staggers the reloads of many machines.
- "doozer watchers" and -wait count a change when -reload has succeeded. They
  show a failed step as a rejection, with the end of its output, unless the
  template has read the environment.
- A failed -check, write or -reload is repeated, with pauses that grow from 1 s
  to a minute. With -once, doozer exits with the step's status.
- The empty file .NAME.reload-due lies next to the file until -reload has
  succeeded, so a new run repeats a failed or interrupted -reload. In a
  read-only directory, only the running doozer knows that a reload is due.
- Changes wait for -check and -reload. A step that reaches its timeout is
  stopped, and fails with status 124.
- If another user reads the file, set -mode 644 or 640.
` + savedHelp + `  It needs -glob.
`

// rendering renders a template to a file, and again after each change.
type rendering struct {
	inv           *subcmd.Invocation
	template      *render.Template
	name          string // the path of the output file, or standardOutput
	target        string // name with symbolic links resolved, at the latest write
	glob          string
	source        fileSource
	checks        checkList
	reload        string
	checkTimeout  time.Duration
	reloadTimeout time.Duration
	mode          cli.FileMode
	live          *render.Files
	due           dueReload
	hasReadEnv    bool // a text so far can contain a variable of the environment

	pace    pacer
	written *[]byte // the latest text in the output, or nil
	tried   *[]byte // the text of the latest attempt to write the output, or nil
	waiting []byte  // the latest text, while the pacer holds it back
}

func (r *rendering) run(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	source := args[0]
	r.inv, r.name = inv, args[1]
	if err := r.pace.checkQuietFlags(); err != nil {
		return err
	}
	announce(inv, r.name)
	inv.Config.Unlisted = r.source.once // with -saved, it has a mirror for a moment

	from, err := localfile.StatRegular(source) // opening a pipe could block
	if err != nil {
		return err
	}
	if err := r.checkOutput(source, from); err != nil {
		return err
	}
	if err := r.checkSaved(source); err != nil {
		return err
	}

	text, err := textfile.Read(source)
	if err != nil {
		return err
	}

	r.live = render.FilesMatching(r.glob)
	r.template, err = render.Parse(filepath.Base(source), text, r.live)
	if err != nil {
		return err
	}
	if r.source.saved.File != "" {
		return r.followSaved(ctx)
	}
	if err := r.source.start(ctx, inv, r.live); err != nil {
		return err
	}
	defer r.live.Close()
	return r.follow(ctx)
}

// follow renders and applies the text after each change, and repeats failed steps, until ctx ends.
func (r *rendering) follow(ctx context.Context) error {
	for retried := time.Duration(0); ; {
		pause, mayPass, err := r.renderAndApply(ctx)
		if ctx.Err() != nil {
			return r.inv.OrInterrupted(subcmd.InterruptionError(ctx))
		}
		if r.source.once {
			return err
		}
		if mayPass {
			pause = r.reportRetry(ctx, err, retried)
		} else if err != nil {
			r.inv.Report("%s", cli.OneLine(err))
		}
		if retried, err = awaitChangeOrRetry(ctx, r.live, pause); r.live.MayLoadAgain(err) {
			err = r.source.load(ctx, r.live)
		}
		if err != nil {
			return r.inv.OrInterrupted(err)
		}
		if !mayPass {
			retried = 0
		}
	}
}

// checkOutput returns an error if the output would replace the template, or if a flag needs a file and the
// output is none.
func (r *rendering) checkOutput(template string, info fs.FileInfo) error {
	if r.name == standardOutput {
		if r.reload != "" || len(r.checks) > 0 || r.mode.Asked != 0 {
			return subcmd.UsageError("-check, -reload and -mode need a file, and - means standard output")
		}
		return nil
	}
	// An error of Stat is ignored here, since writing the file reports a bad name.
	if to, err := os.Stat(r.name); err == nil && os.SameFile(info, to) {
		return cli.Usagef("%s and %s are the same file: the template would be lost", template, r.name)
	}
	return nil
}

// reportRetry reports the failure of a step, and returns the pause before its next attempt. last is the pause
// before the failed attempt.
func (r *rendering) reportRetry(ctx context.Context, err error, last time.Duration) time.Duration {
	pause := r.source.longerPause(last)
	if ctx.Err() == nil {
		r.inv.Report("%s; trying again in %v", cli.OneLine(err), pause)
	}
	return pause
}

// checkSaved returns an error if -saved lacks -glob, or would overwrite the template or its result.
func (r *rendering) checkSaved(template string) error {
	saved := r.source.saved.File
	if saved == "" {
		return nil
	}
	if r.glob == "" {
		return subcmd.UsageError("-saved needs -glob, which selects the files to save, as in -glob '/config/**'")
	}
	for _, other := range []string{template, r.name} {
		if isSamePlace(saved, other) {
			return cli.Usagef("%s and %s are the same file: -saved needs one of its own", saved, other)
		}
	}
	return nil
}

// isSamePlace reports whether two names lead to the same file, which need not exist.
func isSamePlace(a, b string) bool {
	place := func(name string) string {
		name, _ = filepath.Abs(name) // a bad name is reported later, when the file is used
		name, _ = localfile.ResolveLinks(name)
		return name
	}
	return place(a) != "" && place(a) == place(b)
}

// renderAndApply renders the template, and passes the text to applyText. mayPass is true for an error that can go
// away while the files and the user's permissions stay the same.
func (r *rendering) renderAndApply(ctx context.Context) (left time.Duration, mayPass bool, _ error) {
	text, err := r.renderText(ctx)
	if err != nil {
		r.pace.dropChanges()
		r.live.State().Settle(ctx, r.live.ForOthers(err))
		return 0, !errors.As(err, new(validate.Error)) && !errors.Is(err, client.ErrPermission), err
	}
	r.noteText(text)
	left, err = r.applyText(ctx, text, r.live.State(), checkAndWrite)
	return left, err != nil, err
}

// noteText tells the pacer of a rendered text. Only a new text has to wait: not the first one, not that of the
// output, and not one whose failed step is repeated.
func (r *rendering) noteText(text []byte) {
	switch {
	case r.tried == nil, isSameText(r.tried, text), isSameText(r.written, text):
		r.pace.dropChanges()
	case !r.pace.isWaiting() || !bytes.Equal(r.waiting, text):
		r.waiting = text
		r.pace.noteChange()
	}
}

// isSameText reports whether there is an old text, and whether it equals a text.
func isSameText(old *[]byte, text []byte) bool { return old != nil && bytes.Equal(*old, text) }

// applyText replaces the file and runs -reload if the text has changed, and settles the state that yields the text.
// It also repeats a -reload that is still due. If the text has to wait, applyText only returns the time left.
func (r *rendering) applyText(
	ctx context.Context, text []byte, state *render.State, steps writeSteps,
) (left time.Duration, err error) {
	if left = r.pace.timeLeft(); left > 0 {
		return left, nil
	}
	r.tried = &text
	if err = r.writeText(ctx, text, steps); err == nil {
		r.written = &text
		err = r.reloadIfDue(ctx)
	}
	r.pace.noteApplied()
	state.Settle(ctx, r.stepForOthers(err))
	return 0, err
}

// stepForOthers returns the error of a step after the rendering, or nil, in the form that other users may see. A hook
// can quote the new text or an earlier one, so its output stays out once the template has read a variable.
func (r *rendering) stepForOthers(err error) error {
	if r.hasReadEnv && errors.As(err, new(hookError)) {
		return fmt.Errorf("%w; the template reads the environment, so only its own log has the output", err)
	}
	return withOutput(err)
}

// writeSteps says what writeText does with a text that has changed.
type writeSteps int

const (
	checkAndWrite writeSteps = iota
	onlyCheck                // run -check, and leave the output file as it is
	onlyWrite                // the text has passed -check before
)

// writeText replaces the output file, or prints the text, if the text has changed.
func (r *rendering) writeText(ctx context.Context, text []byte, steps writeSteps) error {
	if r.name == standardOutput {
		return r.printText(text)
	}
	name, err := localfile.ResolveLinks(r.name)
	if err != nil {
		return err
	}
	if r.target = name; r.reload != "" {
		r.due.useOutput(name)
	}

	old, err := os.ReadFile(name)
	if err == nil && bytes.Equal(old, text) {
		return r.mode.Apply(name)
	}
	return r.replaceTarget(ctx, name, text, steps)
}

// printText writes a text to standard output, unless it is the text that was printed last.
func (r *rendering) printText(text []byte) error {
	if isSameText(r.written, text) {
		return nil
	}
	_, err := r.inv.Out.Write(text)
	return cmp.Or(err, r.inv.Out.Flush())
}

// renderText executes the template. It returns an error if the result is incomplete because the user may
// not read some files.
func (r *rendering) renderText(ctx context.Context) ([]byte, error) {
	text, err := r.template.Execute(func() error { return r.source.load(ctx, r.live) })
	r.hasReadEnv = r.hasReadEnv || r.live.HasReadEnv()
	if err != nil && !errors.As(err, new(validate.Error)) {
		return nil, err
	}

	denied := r.source.checkAccess(ctx, r.live)
	for _, warning := range r.template.NewWarnings() {
		r.inv.Warn("%s", warning)
	}
	switch {
	case err != nil && errors.As(denied, new(validate.Error)): // the template's own error comes first
	case denied != nil:
		return nil, errors.Join(fmt.Errorf("%s was not updated: %w", r.name, denied), err)
	case err == nil:
		r.live.AcceptLookups()
	}
	return text, err
}

// reloadIfDue runs -reload if the output was replaced since its last success, in this run or an earlier one.
func (r *rendering) reloadIfDue(ctx context.Context) error {
	if !r.due.isDue {
		return nil
	}
	err := r.runShell(ctx, subcmd.Hook{Flag: "-reload", Limit: r.reloadTimeout}, r.reload, r.target)
	if err != nil || ctx.Err() != nil { // a command that was asked to stop can exit with 0
		return err
	}
	if err := r.due.clear(); err != nil {
		r.inv.Report("%s; the next start runs -reload again", cli.OneLine(err))
	}
	return nil
}

// errOnlyChecked keeps localfile.Replace from replacing the file with a text that has passed its check.
var errOnlyChecked = errors.New("the text was only checked")

// replaceTarget puts a new file in place if all checks accept it. If there was none before, it
// prints that only the owner can read the file, since the server that needs it may run as another
// user.
func (r *rendering) replaceTarget(ctx context.Context, name string, text []byte, steps writeSteps) error {
	_, err := os.Stat(name)
	first := errors.Is(err, fs.ErrNotExist)
	wasDue := r.due.isDue
	var check func(staged string) error
	switch {
	case steps == onlyCheck:
		check = func(staged string) error { return cmp.Or(r.runChecks(ctx, staged), errOnlyChecked) }
	case steps == checkAndWrite && len(r.checks) > 0:
		check = func(staged string) error {
			err := r.runChecks(ctx, staged)
			if err == nil {
				r.due.set()
			}
			return err
		}
	default:
		r.due.set()
	}
	if err = localfile.Replace(name, r.mode, text, check); errors.Is(err, errOnlyChecked) {
		return nil
	} else if err != nil {
		// A write can also fail after the text is in place.
		if now, unread := os.ReadFile(name); !wasDue && (unread != nil || !bytes.Equal(now, text)) {
			return errors.Join(err, r.due.clear())
		}
		return err
	}
	if first && r.mode.Asked == 0 {
		r.inv.Report("%s is new, and only you can read it; -mode 644 lets others read it", r.name)
	}
	return nil
}

// runChecks runs each -check on a file. Its error is a checkError.
func (r *rendering) runChecks(ctx context.Context, file string) error {
	hook := subcmd.Hook{Flag: "-check", Limit: r.checkTimeout}
	if err := r.checks.forEach(func(i int) error { return r.runShell(ctx, hook, r.checks[i].value, file) }); err != nil {
		return checkError{err}
	}
	return nil
}

// runShell runs a command in a shell, unless it is empty. The error names the flag and not the command, which can
// contain a secret: other users see the error in "doozer watchers". In the output that it carries, the output file
// stands for the staged file, whose random name would make the rejections of a fleet differ.
func (r *rendering) runShell(ctx context.Context, h subcmd.Hook, command, file string) error {
	if command == "" {
		return nil
	}
	var output hookOutput
	err := r.inv.RunCommandWith(ctx, h, []string{"sh", "-c", command}, []string{"DOOZER_FILE=" + file},
		bytes.NewReader(nil), func(ctx context.Context, cmd *exec.Cmd) error {
			return output.runRecorded(r.inv.Runner, cmd, func() error { return r.inv.Runner.Run(ctx, cmd) })
		})
	if ended, ok := errors.AsType[child.EndedError](err); ok {
		err = subcmd.ExitError{Status: ended.Status, Err: fmt.Errorf("%s failed: exit status %d", h.Flag, ended.Status)}
	}
	return output.attachTo(err, file, r.target, filepath.Base(file), filepath.Base(r.target))
}
