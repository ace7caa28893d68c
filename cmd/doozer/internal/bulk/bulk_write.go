package bulk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/putfiles"
	"github.com/ha/doozer/cmd/internal/undocmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/proc"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/etcdkey"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

// bulkWrite is a list of files to write into the tree, with the state of the files that exist
// there.
type bulkWrite struct {
	*subcmd.Invocation
	pushFlags
	mark    undo.Mark    // tags the writes as one command, for log and undo
	dir     string       // the directory of all files
	origin  undocmd.Copy // where the files of a copy come from
	files   []*plannedFile
	skip    bool // keep existing files
	leftOut leftOut
	exclude excluder

	progress io.Writer // receives the progress bar of writeEach; nil hides the bar

	// compareWithTree sets the following fields.
	target *undo.Goal
	plan   undo.Plan

	lostAnswer bool // a commit's outcome was unknown, so this run may have written files that it later finds
}

// plannedFile is a file to write, and its result.
type plannedFile struct {
	putfiles.File
	putfiles.Result
	from  string // the file's location in the source, for messages
	isDir bool   // the entry is a directory in the source: see placeDirValues
}

func (p *bulkWrite) addFile(path, from string, value []byte, session string, lifetime time.Duration) *plannedFile {
	f := &plannedFile{
		File: putfiles.File{Path: path, Value: value, Session: session, Lifetime: lifetime},
		from: from,
	}
	p.files = append(p.files, f)
	return f
}

func hasSession(f *plannedFile) bool { return f.Session != "" }

// isPlace reports whether a file is a contender's entry in a lock or an election. The owning session
// would not know of a copy, and so would never release it.
func isPlace(f *plannedFile) bool {
	return hasSession(f) && (ctl.LockOf(f.Path, f.Session) != "" || etcdkey.IsPlace(f.Path, f.Session) ||
		mayBeOldLock(f.Path) && string(f.Value) == f.Session)
}

// chooseSessionFiles drops the session files that must not be written: those of ended sessions, and
// places in locks or elections. It tells the user which session files it will copy.
func (p *bulkWrite) chooseSessionFiles(ctx context.Context) error {
	if _, err := p.dropOrphans(ctx); err != nil {
		return err
	}
	p.reportFiles("left out, because they are places in locks or elections", isPlace)
	p.files = slices.DeleteFunc(p.files, isPlace)
	p.reportFiles("these copies belong to the sessions of their originals, and end with them", hasSession)
	return nil
}

// reportFiles prints a message followed by an abbreviated list of the selected files, if there are any.
func (p *bulkWrite) reportFiles(what string, selects func(*plannedFile) bool) {
	var paths []string
	for _, f := range p.files {
		if selects(f) {
			paths = append(paths, f.Path)
		}
	}
	if len(paths) > 0 {
		p.Report("%s: %s", what, undocmd.ListText(paths))
	}
}

// dropOrphans drops from p.files the files whose session does not exist in this cluster, because the
// cluster would never delete them. It prints and returns their number.
func (p *bulkWrite) dropOrphans(ctx context.Context) (n int, err error) {
	var names []string
	for _, f := range p.files {
		if hasSession(f) {
			names = append(names, f.Session)
		}
	}
	if names == nil {
		return 0, nil
	}
	sessions, err := p.ReadSessions(ctx, names)
	if err != nil {
		return 0, err
	}

	var kept []*plannedFile
	for _, f := range p.files {
		if _, lives := sessions[f.Session]; lives || !hasSession(f) {
			kept = append(kept, f)
		}
	}
	n, p.files = len(p.files)-len(kept), kept
	reportLeftOut(p.Invocation, leftOut{session: n})
	return n, nil
}

func nothingWritten(err error) error { return fmt.Errorf("nothing was written: %w", err) }

// checkFiles returns an error if any file cannot be written, whatever the tree contains.
func (p *bulkWrite) checkFiles() error {
	if p.skip && p.Force {
		return subcmd.UsageError("-n and -f do not go together")
	}
	slices.SortStableFunc(p.files, func(a, b *plannedFile) int {
		return strings.Compare(subcmd.DirPrefix(a.Path), subcmd.DirPrefix(b.Path))
	})

	var wrong validate.Problems
	for i, f := range p.files {
		err := validate.Path(f.Path, false)
		switch {
		case ctl.Contains(f.Path):
			err = subcmd.UsageError(f.Path + ": the cluster keeps /ctl for itself")
		case len(f.Value) > store.MaxValue:
			err = client.ErrValueTooLarge
		case err != nil || i == 0:
		case f.Path == p.files[i-1].Path:
			err = validate.Error("the source has this path twice")
		case strings.HasPrefix(f.Path, subcmd.DirPrefix(p.files[i-1].Path)):
			err = fmt.Errorf("%s: %w", p.files[i-1].Path, client.ErrNotDir)
		}
		wrong.AddAt(f.from, err)
	}
	return wrong.Err()
}

// compareWithTree plans the writes against the current tree. It marks each file as still to be written,
// skipped, or already present.
func (p *bulkWrite) compareWithTree(ctx context.Context) (err error) {
	cmd, m := newCommand(p.Invocation), p.merge(undo.CopySessions)
	if p.target, p.plan, err = cmd.PlanMerge(ctx, &m); err != nil {
		return explainTransfer(err)
	}
	if err := cmd.CheckPlannedCopy(ctx, p.origin, &p.plan, p.isDryRun); err != nil {
		return err
	}
	outcomes := make(map[string]putfiles.Outcome, len(p.plan.Changes)+len(p.plan.Kept))
	for _, c := range p.plan.Changes {
		outcomes[c.Path] = putfiles.NotTried
	}
	for _, path := range p.plan.Kept {
		outcomes[path] = putfiles.Skipped
	}

	for _, f := range p.files {
		old := p.target.Is[f.Path]
		outcome, differs := outcomes[f.Path]
		if !differs {
			outcome = putfiles.Already
		}
		f.Known, f.Expires, f.Outcome = old.Rev, old.Lifetime > 0 || old.Session != "", outcome
	}
	return nil
}

// checkLives returns an error if a file that lasts in the source would be deleted by its present TTL or
// session after the write. With -n or -f, the user has chosen.
func (p *bulkWrite) checkLives() error {
	for _, f := range p.files {
		switch {
		case p.skip, p.Force:
		case p.endsWithSession(f):
			return subcmd.Mismatchf("%s belongs to a session, and would be deleted with it (-f detaches it, -n keeps it)",
				f.Path)
		case f.EndsLifetime():
			return subcmd.Mismatchf("%s has a TTL, and would be deleted when it expires (-f removes the TTL, -n keeps it)",
				f.Path)
		}
	}
	return nil
}

// endsWithSession reports whether a file lasts in the source, but belongs to a session in the tree.
func (p *bulkWrite) endsWithSession(f *plannedFile) bool {
	return p.target.Is[f.Path].Session != "" && f.Session == "" && f.Lifetime == 0
}

// reportLives names the files whose TTL or session will differ from the source's after the write.
func (p *bulkWrite) reportLives() {
	if p.skip {
		p.reportFiles("these files stay with their sessions, and end with them", p.endsWithSession)
	}
	p.reportFiles("these files already have the value, but a different TTL (-f overwrites it)", func(f *plannedFile) bool {
		return f.Outcome == putfiles.Already && f.Lifetime != p.target.Is[f.Path].Lifetime
	})
}

// planFiles finds the files to write, and all errors that do not depend on -f or on the user's
// permissions.
func (p *bulkWrite) planFiles(ctx context.Context) error {
	if err := p.chooseSessionFiles(ctx); err != nil {
		return err
	}
	return p.compareWithTree(ctx)
}

// preview prints the plan that writeFiles would carry out.
func (p *bulkWrite) preview(ctx context.Context) error {
	if err := p.planFiles(ctx); err != nil {
		return nothingWritten(err)
	}
	reportLeftOut(p.Invocation, p.leftOut)
	p.reportLives()
	cmd := newCommand(p.Invocation)
	if len(p.plan.Conflicts) == 0 { // a conflict would be the first error, and Preview reports it
		cmd.ReportFailure(p.checkLives())
	}
	return cmd.Preview(ctx, p.target, &p.plan)
}

// writeFiles writes all files, in one transaction if they fit, and reports the outcomes. It finds
// all errors that it can before the first write.
func (p *bulkWrite) writeFiles(ctx context.Context) error {
	if err := p.checkFiles(); err != nil {
		return nothingWritten(err)
	}
	if p.isDryRun {
		return p.preview(ctx)
	}

	var w putfiles.Writer
	cmd := newCommand(p.Invocation)
	cmd.Client = p.Client // no write waits for the disks: -durable waits once, at the end
	disks, err := p.BeginDiskWait(ctx)
	if err == nil {
		err = cmp.Or(p.planFiles(ctx), undocmd.ConflictError(&p.plan, "-f"))
	}
	if err == nil {
		err = p.checkLives()
	}
	if err == nil && len(p.plan.Changes) > 0 {
		w, err = cmd.NewWriter(ctx, p.mark, p.target)
	}
	if err != nil {
		return nothingWritten(err)
	}
	reportLeftOut(p.Invocation, p.leftOut)
	p.reportLives()
	cmd.WarnOfExpiry(&p.plan)

	calls, cancel := proc.OutliveSignal(ctx, subcmd.Grace)
	defer cancel()
	if err := disks.AwaitSaved(calls); err != nil { // with -durable, fail early if there are no journals
		return nothingWritten(err)
	}
	p.beginChange(cmd, w)
	planned := p.pendingFiles()
	if fitsOneTxn(planned) {
		p.writeAtOnce(calls, w)
	} else {
		p.Report("this is not one transaction: clients see the files arrive one by one")
		p.writeEach(ctx, w)
	}
	p.reportUndo(ctx, cmd, w)
	noteChange(p.Invocation, cmd, revOfWrites(planned))

	notDurable := disks.AwaitSaved(calls)
	if errors.Is(notDurable, subcmd.ErrMayBeLost) {
		p.doubtOutcomes(notDurable)
	}
	return cmp.Or(p.reportOutcomes(ctx), notDurable)
}

// reportUndo prints the command that undoes the writes, if any may have happened. It ignores the
// outcomes for files of sessions, because undo skips those files.
func (p *bulkWrite) reportUndo(ctx context.Context, cmd *undocmd.Command, w putfiles.Writer) {
	written, mayHaveWritten := int64(0), p.lostAnswer
	for _, f := range p.files {
		if !hasSession(f) && (f.Outcome == putfiles.Written || f.Outcome == putfiles.Unknown) {
			written, mayHaveWritten = max(written, f.Rev), true
		}
	}
	if mayHaveWritten {
		cmd.ReportUndo(ctx, w.Mark, w.Begun, written, p.dir)
	}
}

// doubtOutcomes changes the outcome to Unknown, with the given error, for each file that was written or
// already had the right value.
func (p *bulkWrite) doubtOutcomes(why error) {
	for _, f := range p.files {
		if f.Outcome == putfiles.Written || f.Outcome == putfiles.Already {
			f.Result = putfiles.Result{Outcome: putfiles.Unknown, Err: why}
		}
	}
}

// writeEach writes each pending file on its own, until ctx ends or a write fails.
func (p *bulkWrite) writeEach(ctx context.Context, w putfiles.Writer) {
	pending := p.pendingFiles()
	files := make([]putfiles.File, len(pending))
	for i, f := range pending {
		files[i] = f.File
	}

	w.Force = p.Force
	bar, done := undocmd.NewProgress(cmp.Or(p.progress, io.Discard), len(files)), 0
	defer bar.End()
	w.PutAll(ctx, files, func(i int, r putfiles.Result) bool {
		if r.Outcome == putfiles.Conflict && p.skip {
			r = putfiles.Result{Outcome: putfiles.Skipped}
		} else if r.Outcome == putfiles.Conflict {
			r.Outcome = putfiles.Failed
		}
		if pending[i].Result = r; r.Err == nil {
			done++
			bar.Show(done)
		}
		return r.Err == nil
	})
}

// reportOutcomes prints how many files were written, or returns an error if some have failed or are in
// doubt. It lists the outcome of each file after a partial write, and always with -o json.
func (p *bulkWrite) reportOutcomes(ctx context.Context) error {
	count := map[putfiles.Outcome]int{}
	var failure error
	for _, f := range p.files {
		count[f.Outcome]++
		failure = cmp.Or(failure, f.Err)
	}
	failure = cmp.Or(failure, subcmd.InterruptionError(ctx))

	written, unknown := count[putfiles.Written], count[putfiles.Unknown]
	unwritten := count[putfiles.Failed] + count[putfiles.NotTried]
	done := unknown+unwritten == 0
	switch {
	case p.Format == subcmd.InJSON:
	case done:
		return p.Printf("%s written, %d there already, %d skipped\n",
			subcmd.FilesText(written), count[putfiles.Already], count[putfiles.Skipped])
	case written+unknown == 0:
		return nothingWritten(failure)
	}

	for _, f := range p.files {
		p.printOutcome(f)
	}
	if done {
		return nil
	}
	return fmt.Errorf("not all files are there: %d written, %d unknown, %d not written: %w",
		written, unknown, unwritten, failure)
}

// printOutcome prints what happened to a file. One that was not tried counts as not written.
func (p *bulkWrite) printOutcome(f *plannedFile) {
	object := struct {
		Path    string           `json:"path"`
		Outcome putfiles.Outcome `json:"outcome"`
		Rev     int64            `json:"rev,omitempty"`
		Error   string           `json:"error,omitempty"`
	}{Path: f.Path, Outcome: cmp.Or(f.Outcome, putfiles.Failed), Rev: f.Rev}
	if f.Err != nil {
		object.Error = f.Err.Error()
	}

	if f.Outcome == putfiles.Written {
		p.PrintLine(object, "%-11s %s %d", object.Outcome, f.Path, f.Rev)
	} else {
		p.PrintLine(object, "%-11s %s", object.Outcome, f.Path)
	}
}

// pendingFiles returns the files that are still to be written.
func (p *bulkWrite) pendingFiles() []*plannedFile {
	return slices.DeleteFunc(slices.Clone(p.files), func(f *plannedFile) bool { return f.Outcome != putfiles.NotTried })
}

// fitsOneTxn reports whether one transaction can write all of files.
func fitsOneTxn(files []*plannedFile) bool {
	size, names, steps, paths := 0, 0, 0, 0
	for _, f := range files {
		size += len(f.Value)
		names += strings.Count(f.Path, "/")
		paths += len(f.Path)
		steps++
		// Allow two more steps: one for the file's entry in ctl.Links, and one to check its session.
		if f.Session != "" || f.Lifetime > 0 || f.Expires {
			size += len(f.Session) + len("for 8784h0m0s")
			names += strings.Count(ctl.Links+f.Path+ctl.Sessions+"/", "/")
			paths += len(ctl.Links + f.Path + ctl.Sessions + f.Session)
			steps += 2
		}
	}
	return undo.Size{Steps: steps, Values: size, Names: names, Paths: paths}.Within(undo.Limits())
}

// writeAtOnce writes all files in one transaction, so either all are written or none.
func (p *bulkWrite) writeAtOnce(ctx context.Context, w putfiles.Writer) {
	m := w.ForPart(true, true).Mark
	failed := putfiles.Result{Outcome: putfiles.Failed} // becomes Unknown once an attempt may have succeeded
	for i := 0; i < subcmd.Attempts && len(p.pendingFiles()) > 0; i++ {
		rev, err := commitFiles(ctx, p.Client, m, p.pendingFiles(), p.filesToCheck())
		unsure, mismatch := failed.Outcome == putfiles.Unknown, errors.Is(err, client.ErrRevMismatch)
		if !unsure {
			failed.Err = err
		}

		switch {
		case err == nil:
			p.setPending(putfiles.Result{Outcome: putfiles.Written, Rev: rev})
			return
		case errors.Is(err, client.ErrOutcomeUnknown):
			failed, err = putfiles.Result{Outcome: putfiles.Unknown, Err: client.ErrOutcomeUnknown}, nil
			p.lostAnswer = true
		case errors.Is(err, client.ErrReadonly): // the node may be overloaded
			wait.Sleep(ctx, subcmd.Pause)
			err = nil
		case mismatch && p.dropsOrphans(ctx):
			err = nil
		case mismatch:
			err = cmp.Or(p.compareWithTree(ctx), undocmd.ConflictError(&p.plan, "-f"))
		}
		if err != nil || ctx.Err() != nil { // no further attempt can succeed
			failed.Err = cmp.Or(err, failed.Err)
			break
		}
	}
	p.setPending(failed)
}

// dropsOrphans drops the files of sessions that have ended meanwhile, and reports whether there were
// any.
func (p *bulkWrite) dropsOrphans(ctx context.Context) bool {
	n, _ := p.dropOrphans(ctx) // n is 0 after an error
	return n > 0
}

// filesToCheck returns the files that already have the right value, so that the transaction can check
// their revisions. It returns nil if the checks do not fit. Without the checks, two concurrent imports
// could leave a mixture of their sources.
func (p *bulkWrite) filesToCheck() (same []*plannedFile) {
	for _, f := range p.files {
		if f.Outcome == putfiles.Already && !p.skip {
			same = append(same, &plannedFile{File: putfiles.File{Path: f.Path, Known: f.Known}})
		}
	}
	if !fitsOneTxn(append(p.pendingFiles(), same...)) {
		return nil
	}
	return same
}

// commitFiles writes files in one transaction, provided that the files in same still have their known
// revisions.
func commitFiles(ctx context.Context, c *client.Client, m undo.Mark, files, same []*plannedFile) (int64, error) {
	var steps []store.Step
	checked := make(map[string]bool)
	for _, f := range files {
		steps = f.AppendSteps(steps, f.Known)
		if f.Session != "" && !checked[f.Session] {
			checked[f.Session] = true
			steps = append(steps, store.Step{Kind: store.Check, Path: ctl.Sessions + "/" + f.Session, Rev: store.Clobber})
		}
	}
	for _, f := range same {
		steps = append(steps, store.Step{Kind: store.Check, Path: f.Path, Rev: f.Known})
	}
	return putfiles.Commit(ctx, c, new(client.Txn), m, steps)
}

// setPending sets the result of all files that are still to be written.
func (p *bulkWrite) setPending(r putfiles.Result) {
	for _, f := range p.pendingFiles() {
		f.Result = r
	}
}

// leftOut records the parts of a source that are not imported.
type leftOut struct {
	session, flags, emptyDirs int
	outside                   int      // keys outside the directory of -strip
	beyondLimit               bool     // etcdctl's --limit has truncated the dump
	versionControl            []string // skipped directories, such as .git
}

// reportLeftOut tells the user which parts of the source are skipped.
func reportLeftOut(inv *subcmd.Invocation, l leftOut) {
	if l.session > 0 {
		inv.Report("left out, because their sessions do not exist in this cluster: %s", subcmd.FilesText(l.session))
	}
	if len(l.versionControl) > 0 {
		inv.Report("left out version control data: %s", strings.Join(l.versionControl, ", "))
	}
	if l.outside > 0 {
		inv.Report("left out, as they are outside the directory of -strip: %s", cli.Plural(l.outside, "key", "keys"))
	}
	if l.flags > 0 {
		inv.Report("left out, because Doozer has no Consul flags: the flags of %s", cli.Plural(l.flags, "key", "keys"))
	}
	if l.beyondLimit {
		inv.Report("the dump is incomplete: it lacks the keys beyond --limit")
	}
	if l.emptyDirs > 0 {
		inv.Report("left out, as Doozer has no empty directories: %s",
			cli.Plural(l.emptyDirs, "directory", "directories"))
	}
}

// dirsAbove yields the directories that contain a path, from the lowest one up. The root is "".
func dirsAbove(path string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for dir := path; dir != ""; {
			if dir = dir[:strings.LastIndex(dir, "/")]; !yield(dir) {
				return
			}
		}
	}
}

// mayBeOldLock reports whether a file can be the lock of a client from 2011. Such a file has no entry in
// ctl.Links, and belongs to the session that its value names.
func mayBeOldLock(path string) bool { return strings.HasPrefix(path, store.OldLockDir+"/") }
