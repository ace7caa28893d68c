package bulk

import (
	"cmp"
	"context"
	"flag"
	"path"
	"slices"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/internal/ctl"
)

// addPushFlags adds the flags that make an import a push: see undocmd.Push.
func (im *importer) addPushFlags(flags *flag.FlagSet) {
	im.pushFlags.add(flags, "delete the files below <path> that the source lacks",
		"the revision that the last run has printed, or 0 for the first")
	flags.BoolVar(&im.forceEmpty, "force-empty", false, "let -delete accept an empty source or subdirectory")
	flags.BoolVar(&im.trustLines, "trust-lines", false, "let -delete accept JSON lines, which do not show if they are cut off")
}

// checkPushFlags rejects flags and targets that are invalid whatever the source contains.
func (im *importer) checkPushFlags() error {
	switch {
	case im.deletes && im.dir == "/": // as for deldir: "/$APP" is the root if the variable is unset
		return subcmd.UsageError("-delete does not work on the root: name a directory below it")
	case im.isPush() && ctl.Contains(im.dir):
		return subcmd.UsageError(im.dir + ": the cluster keeps /ctl for itself")
	}
	return nil
}

// pushSource pushes the files that were read from a source.
func (im *importer) pushSource(ctx context.Context) error {
	if err := cmp.Or(im.checkFiles(), im.checkComplete()); err != nil {
		return nothingWritten(err)
	}
	reportLeftOut(im.Invocation, im.leftOut)
	return im.pushFiles(ctx, im.checkDeletions)
}

// checkComplete refuses -delete for a source that looks like a failed checkout or export. -f does
// not override that, because a script has it in every push.
func (im *importer) checkComplete() error {
	switch {
	case !im.deletes:
	case im.leftOut.beyondLimit:
		return validate.Error("the source lacks the keys beyond etcd's --limit, and -delete would delete them")
	case !im.forceEmpty && !slices.ContainsFunc(im.files, isContent):
		return validate.Errorf("the source is empty, so -delete would delete all of %s (-force-empty does that)",
			im.dir)
	case !im.forceEmpty && im.hasEmptyPart:
		return validate.Error("an answer of etcd has no keys, so -delete would delete its files (-force-empty does that)")
	}
	return nil
}

// checkDeletions refuses to delete a file that the source may lack by accident. git has no empty
// directories, so an empty one is probably a submodule that is not checked out, or a mount that has
// failed.
func (im *importer) checkDeletions(_ context.Context, files []string) error {
	if len(files) > 0 && im.hasNoEnd && !im.trustLines {
		return validate.Errorf("-delete would delete %s, but JSON lines do not show whether they are cut off "+
			"(check that the export has succeeded, and add -trust-lines)", files[0])
	}
	for _, file := range files {
		for dir := range dirsAbove(file) {
			name, isEmpty := im.emptyFolders[dir]
			if isEmpty && !im.forceEmpty {
				return validate.Errorf("the directory %s is empty, so -delete would delete all of %s "+
					"(check out its files, remove it, or add -force-empty)", name, dir)
			}
		}
	}
	return nil
}

// isContent reports whether a file counts when deciding if a source is empty. Session files do not
// count, nor do placeholders such as .gitkeep, which keep an empty directory in git.
func isContent(f *plannedFile) bool {
	placeholders := []string{".gitkeep", ".keep", ".gitignore", ".gitattributes", ".DS_Store"}
	return f.Session == "" && !slices.Contains(placeholders, path.Base(f.Path))
}
