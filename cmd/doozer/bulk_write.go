package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/proc"
	"github.com/ha/doozer/cmd/internal/putfiles"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/wait"
	"github.com/ha/doozer/store"
)

// bulkWrite is a list of files to write into the tree, with the state of the files that exist there.
type bulkWrite struct {
	inv   *invocation
	dir   string // the directory of all files
	files []plannedFile
	skip  bool // keep existing files
	force bool // overwrite existing files

	dirValue string // the name of the file for the value of a directory, if the source has one
	leftOut  leftOut
}

// plannedFile is a file to write, and its result.
type plannedFile struct {
	path  string
	value []byte
	from  string // where it is from, for people
	lives life
	known int64 // the revision of the existing file
	isDir bool  // the source has a directory there: see placeDirValues
	result
}

func (p *bulkWrite) addFlags(fs *flag.FlagSet) {
	fs.BoolVar(&p.skip, "n", false, "keep existing files")
	fs.BoolVar(&p.force, "f", false, "overwrite existing files")
}

func (p *bulkWrite) addFile(path, from string, value []byte, lives life) {
	p.files = append(p.files, plannedFile{path: path, from: from, value: value, lives: lives})
}

// prepare finds all errors that can be found before the first write. Its error says that nothing was written.
func (p *bulkWrite) prepare(ctx context.Context, inv *invocation) error {
	p.inv = inv
	err := p.checkFiles()
	if err == nil {
		_, err = p.dropOrphans(ctx)
	}
	if err == nil {
		err = p.compareWithTree(ctx, inv.client)
	}
	return nothingWritten(err)
}

// dropOrphans removes the files of sessions that do not live in this cluster, because it would never delete them. It prints how many there
// are.
func (p *bulkWrite) dropOrphans(ctx context.Context) (n int, err error) {
	if !slices.ContainsFunc(p.files, func(f plannedFile) bool { return f.lives.session != "" }) {
		return 0, nil
	}
	sessions, err := p.inv.sessionsIn(ctx, ctl.Sessions, nil)
	if err != nil {
		return 0, err
	}
	all := len(p.files)
	p.files = slices.DeleteFunc(p.files, func(f plannedFile) bool {
		if f.lives.session == "" || err != nil {
			return false
		}
		var lives bool
		lives, err = sessions.has(ctx, f.lives.session)
		return err == nil && !lives
	})
	if n = all - len(p.files); n > 0 {
		fmt.Fprintf(p.inv.errs, "doozer: left out, as they belong to sessions that do not live here: %s\n", cli.Plural(n, "file", "files"))
	}
	return n, err
}

func nothingWritten(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("nothing was written: %w", err)
}

// checkFiles returns an error if any file cannot be written, whatever the tree contains.
func (p *bulkWrite) checkFiles() error {
	if p.skip && p.force {
		return usageError("-n and -f do not go together")
	}
	var wrong problems
	slices.SortStableFunc(p.files, func(a, b plannedFile) int { return strings.Compare(dirPrefix(a.path), dirPrefix(b.path)) })
	for i := range p.files {
		f := &p.files[i]
		err := f.checkFile()
		if err == nil && i > 0 && f.path == p.files[i-1].path {
			err = dataError("it is there twice")
		}
		if err == nil && i > 0 && strings.HasPrefix(f.path, dirPrefix(p.files[i-1].path)) {
			err = fmt.Errorf("%s: %w", p.files[i-1].path, client.ErrNotDir)
		}
		if err != nil {
			wrong.add(fmt.Errorf("%s: %w", f.from, err))
		}
	}
	return wrong.err()
}

func (f *plannedFile) checkFile() error {
	switch {
	case ctl.Contains(f.path):
		return usageError(f.path + ": the cluster keeps /ctl for itself")
	case len(f.value) > store.LargestValue:
		return client.ErrValueTooLarge
	}
	return checkPath(f.path, false)
}

// compareWithTree reads the existing files at one revision. A file that already has its new value needs no write. If it
// has another value, -n and -f decide.
func (p *bulkWrite) compareWithTree(ctx context.Context, c *client.Client) error {
	there, err := readExisting(ctx, c, p.dir)
	if err != nil {
		return err
	}
	var conflicts []string
	for i := range p.files {
		f := &p.files[i]
		if err := there.checkRoom(f.path); err != nil {
			return fmt.Errorf("%s: %w", f.path, err)
		}
		old, ok := there.files[f.path]
		switch f.known = old.Rev; {
		case !ok:
		case string(old.Value) == string(f.value):
			f.outcome = already
		case p.skip:
			f.outcome = skipped
		case !p.force:
			conflicts = append(conflicts, f.path)
		}
	}
	if len(conflicts) > 0 {
		return fmt.Errorf("%s there already with another value, as %s (-n keeps them, -f overwrites them): %w",
			cli.Plural(len(conflicts), "file is", "files are"), conflicts[0], client.ErrRevMismatch)
	}
	return nil
}

// existingFiles has the files and directories that exist where files are to be written.
type existingFiles struct {
	files map[string]client.File
	dirs  map[string]bool
}

func readExisting(ctx context.Context, c *client.Client, dir string) (*existingFiles, error) {
	rev, err := c.Rev(ctx)
	if err != nil || rev == 0 {
		return &existingFiles{}, err
	}
	v := &existingFiles{files: map[string]client.File{}, dirs: map[string]bool{}}
	globs := []string{dirPrefix(dir) + "**"}
	for d := strings.TrimSuffix(dir, "/"); d != ""; d = d[:strings.LastIndex(d, "/")] {
		globs = append(globs, d) // a file may be in the way
	}
	for _, g := range globs {
		for f, err := range c.Walk(ctx, g, client.At(rev)) {
			if err != nil {
				return nil, err
			}
			v.files[f.Path] = f
			for d := f.Path; d != ""; {
				d = d[:strings.LastIndex(d, "/")]
				v.dirs[d] = true
			}
		}
	}
	return v, nil
}

// checkRoom returns an error if a file cannot be at path.
func (v *existingFiles) checkRoom(path string) error {
	if v.dirs[path] {
		return client.ErrIsDir
	}
	for d := path[:strings.LastIndex(path, "/")]; d != ""; d = d[:strings.LastIndex(d, "/")] {
		if _, ok := v.files[d]; ok {
			return fmt.Errorf("%s: %w", d, client.ErrNotDir)
		}
	}
	return nil
}

// outcome is what happened to a file.
type outcome string

const (
	pending outcome = "" // nobody has tried
	written outcome = "written"
	already outcome = "already" // it was there with that value
	skipped outcome = "skipped" // another one was there
	failed  outcome = "failed"  // nothing was written
	unknown outcome = "unknown"
)

// result is the outcome for one file.
type result struct {
	outcome outcome
	rev     int64 // of the written file
	err     error // if the write failed, or its outcome is unknown
}

const (
	attempts = 8 // at writing all files at once
	pause    = 100 * time.Millisecond
)

// grace is the time to end after an interruption.
const grace = 5 * time.Second

// writeFiles writes all pending files, in one transaction if they fit, and reports the outcomes.
func (p *bulkWrite) writeFiles(ctx context.Context, inv *invocation) error {
	calls, cancel := proc.OutliveSignal(ctx, grace)
	defer cancel()
	if err := inv.syncWrites(calls); err != nil {
		return nothingWritten(err)
	}
	if oneTxn(p.pendingFiles()) {
		p.writeAtOnce(calls, inv.client)
	} else {
		p.writeEach(ctx, inv.client)
	}
	notDurable := inv.syncWrites(calls)
	return cmp.Or(p.reportOutcomes(ctx, inv), notDurable)
}

// syncWrites returns when all earlier writes are on disk, if -durable requires that.
func (inv *invocation) syncWrites(ctx context.Context) error {
	if !inv.durable {
		return nil
	}
	return inv.client.Durable().Nop(ctx)
}

// writeEach writes each pending file on its own, until ctx ends or a write fails.
func (p *bulkWrite) writeEach(ctx context.Context, c *client.Client) {
	pending := p.pendingFiles()
	files := make([]putfiles.File, len(pending))
	for i, f := range pending {
		files[i] = putfiles.File{Path: f.path, Value: f.value, Known: f.known, Session: f.lives.session, Lifetime: f.lives.lifetime}
	}
	w := putfiles.Writer{Client: c, Force: p.force}
	w.PutAll(ctx, files, func(i int, r putfiles.Result) bool {
		pending[i].result = p.resultOf(r)
		return pending[i].err == nil
	})
}

func (p *bulkWrite) resultOf(r putfiles.Result) result {
	switch {
	case r.Outcome == putfiles.Written:
		return result{outcome: written, rev: r.Rev}
	case r.Outcome == putfiles.Already:
		return result{outcome: already}
	case r.Outcome == putfiles.Orphan || r.Outcome == putfiles.Conflict && p.skip:
		return result{outcome: skipped}
	case r.Outcome == putfiles.Unknown:
		return result{outcome: unknown, err: r.Err}
	}
	return result{outcome: failed, err: r.Err}
}

// reportOutcomes prints how many files were written. If some were not, it lists the outcome of each file, and returns
// an error.
func (p *bulkWrite) reportOutcomes(ctx context.Context, inv *invocation) error {
	count := map[outcome]int{}
	var failure error
	for i := range p.files {
		f := &p.files[i]
		count[f.outcome]++
		if failure == nil {
			failure = f.err
		}
	}
	done := count[failed]+count[unknown]+count[pending] == 0
	nothing := !done && count[written]+count[unknown] == 0
	if failure == nil {
		failure = interruptionError(ctx)
	}
	if nothing && inv.format != inJSON {
		return nothingWritten(failure)
	}
	if err := p.printOutcomes(inv, done); err != nil || done {
		return err
	}
	return fmt.Errorf("not all files are there: %d written, %d unknown, %d not written: %w",
		count[written], count[unknown], count[failed]+count[pending], failure)
}

// printOutcomes prints each file with its outcome. As text it prints only their number if everything went well.
func (p *bulkWrite) printOutcomes(inv *invocation, done bool) error {
	if inv.format != inJSON && done {
		return p.printTotals(inv)
	}
	for i := range p.files {
		f := &p.files[i]
		if inv.format == inJSON {
			if err := inv.printJSON(f.outcomeObject()); err != nil {
				return err
			}
			continue
		}
		fmt.Fprintf(inv.out, "%-11s %s", f.outcomeText(), f.path)
		if f.outcome == written {
			fmt.Fprintf(inv.out, " %d", f.result.rev)
		}
		fmt.Fprintln(inv.out)
	}
	return nil
}

func (p *bulkWrite) printTotals(inv *invocation) error {
	count := map[outcome]int{}
	for i := range p.files {
		count[p.files[i].outcome]++
	}
	_, err := fmt.Fprintf(inv.out, "%s written, %d there already, %d skipped\n",
		cli.Plural(count[written], "file", "files"), count[already], count[skipped])
	return err
}

// outcomeText returns the outcome as printed. A failed write counts as not written, like one that was not tried.
func (f *plannedFile) outcomeText() string {
	if f.outcome == failed || f.outcome == pending {
		return "not written"
	}
	return string(f.outcome)
}

// outcomeObject returns the JSON object for a file and its outcome.
func (f *plannedFile) outcomeObject() any {
	o := struct {
		Path    string `json:"path"`
		Outcome string `json:"outcome"`
		Rev     int64  `json:"rev,omitempty"`
		Error   string `json:"error,omitempty"`
	}{Path: f.path, Outcome: f.outcomeText(), Rev: f.result.rev}
	if f.err != nil {
		o.Error = f.err.Error()
	}
	return o
}

// pendingFiles returns the files that are still to be written.
func (p *bulkWrite) pendingFiles() (files []*plannedFile) {
	for i := range p.files {
		if f := &p.files[i]; f.outcome == pending {
			files = append(files, f)
		}
	}
	return files
}

// oneTxn reports whether one transaction can write all of files. It keeps to what nodes of older releases know.
func oneTxn(files []*plannedFile) bool {
	size, names, steps := 0, 0, 0
	for _, f := range files {
		size += len(f.value)
		names += strings.Count(f.path, "/")
		steps++
		if f.lives != (life{}) { // it has a link, and a session is checked
			size += len(f.lives.session) + len("for 8784h0m0s")
			names += strings.Count(ctl.Links+f.path+ctl.Sessions+"/", "/")
			steps += 2
		}
	}
	return steps <= store.MaxSteps && size <= store.MaxValue && names <= store.MaxTxnNames
}

// writeAtOnce writes all files in one transaction, so either all are written or none.
func (p *bulkWrite) writeAtOnce(ctx context.Context, c *client.Client) {
	unsure := false // an earlier attempt may have done it
	for range attempts {
		files := p.pendingFiles()
		if len(files) == 0 {
			return // it had
		}
		rev, err := commitFiles(ctx, c, files)
		switch {
		case err == nil:
			setResults(files, result{outcome: written, rev: rev})
			return
		case errors.Is(err, client.ErrOutcomeUnknown):
			unsure = true
			setResults(files, result{err: err})
		case errors.Is(err, client.ErrReadonly):
			setResults(files, result{err: err})
			wait.Sleep(ctx, pause) // too much to do, perhaps
		case errors.Is(err, client.ErrRevMismatch) && p.hasOrphans(ctx):
			continue
		case errors.Is(err, client.ErrRevMismatch) && (unsure || p.force || p.skip):
			err = p.compareWithTree(ctx, c)
			if err == nil {
				continue
			}
			fallthrough
		default:
			setResults(files, result{outcome: failedOr(unsure), err: err})
			return
		}
		if ctx.Err() != nil {
			break
		}
	}
	if files := p.pendingFiles(); unsure {
		setResults(files, result{outcome: unknown, err: client.ErrOutcomeUnknown})
	}
}

// hasOrphans reports whether sessions have ended since the last look, and removes their files.
func (p *bulkWrite) hasOrphans(ctx context.Context) bool {
	n, err := p.dropOrphans(ctx)
	return n > 0 && err == nil
}

// failedOr returns the outcome of a failed attempt. If an earlier attempt may have succeeded, it is unknown.
func failedOr(unsure bool) outcome {
	if unsure {
		return unknown
	}
	return failed
}

func commitFiles(ctx context.Context, c *client.Client, files []*plannedFile) (int64, error) {
	t, checked := new(client.Txn), make(map[string]bool)
	for _, f := range files {
		t.Set(f.path, f.known, f.value)
		session := f.lives.session
		switch {
		case session != "":
			t.Set(ctl.Links+f.path, client.Clobber, []byte(session))
		case f.lives.lifetime > 0:
			t.Set(ctl.Links+f.path, client.Clobber, ctl.FormatLifetime(f.lives.lifetime))
		}
		if session != "" && !checked[session] {
			checked[session] = true
			t.Check(ctl.Sessions+"/"+session, client.Clobber)
		}
	}
	return c.Commit(ctx, t)
}

func setResults(files []*plannedFile, r result) {
	for _, f := range files {
		f.result = r
	}
}
