package bulk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/foreign"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/store"
)

// folderReader reads the local directory of an import. A symbolic link in a git commit must not publish
// a secret of the machine that runs the import. So a link may only lead into the directory, or to a file
// that git tracks.
//
// In this file, a "name" is a local path as the user sees it, and a "place" is the real path: absolute,
// with symbolic links resolved.
type folderReader struct {
	*importer
	root    string                 // the real path of the source directory
	tracked func() map[string]bool // returns the paths that git tracks, which are read only once
	open    []string               // the real paths of the directories being read, to detect cycles
	visits  map[string]int         // how often each directory was read, by real path
	wrong   validate.Problems
}

// maxVisits limits how often symbolic links may lead to the same directory. Exceeding it is an error,
// because nested links multiply the files.
const maxVisits = 1000

// readFolder reads the files of a folder until ctx ends. The error lists everything that cannot be
// written.
func (im *importer) readFolder(ctx context.Context, folder string) error {
	folder, err := filepath.EvalSymlinks(folder)
	if err != nil {
		return err
	}
	root := folder
	if !filepath.IsAbs(root) {
		// Avoid filepath.Abs, which resolves ".." wrongly if the working directory has symbolic links.
		wd, err := os.Getwd()
		if err == nil {
			root, err = filepath.EvalSymlinks(wd + string(filepath.Separator) + folder)
		}
		if err != nil {
			return err
		}
	}

	im.emptyFolders = make(map[string]string)
	r := folderReader{importer: im, root: root, visits: make(map[string]int)}
	r.tracked = sync.OnceValue(func() map[string]bool { return trackedPlaces(ctx, im.Invocation, root) })
	if err := r.readExcludeFilesAbove(); err != nil {
		return err
	}
	err = r.readEntries(ctx, folder, root, im.under)
	return cmp.Or(err, r.wrong.Err())
}

// readEntries recursively adds the contents of a local directory, whose real path is place, to the
// import. dir is the corresponding directory in the tree.
func (r *folderReader) readEntries(ctx context.Context, folder, place, dir string) error {
	if r.visits[place]++; r.visits[place] > maxVisits {
		return validate.Errorf("symbolic links lead to %s more than %d times", place, maxVisits)
	}
	entries, err := os.ReadDir(folder)
	if err != nil {
		return err
	}
	r.open = append(r.open, place)
	defer func() { r.open = r.open[:len(r.open)-1] }()

	if i := slices.IndexFunc(entries, func(e fs.DirEntry) bool { return e.Name() == excludeFile }); i >= 0 {
		if err := r.readExcludeFile(folder, "", cmp.Or(dir, "/")); err != nil {
			return err
		}
		entries = slices.Delete(entries, i, i+1)
	}
	for _, entry := range entries {
		if err := subcmd.InterruptionError(ctx); err != nil {
			return err
		}
		renamed, _ := r.names.Rename("/" + entry.Name())
		name, path := filepath.Join(folder, entry.Name()), dir+renamed
		if isVersionControl(entry.Name()) {
			r.leftOut.versionControl = append(r.leftOut.versionControl, name)
			continue
		}
		delete(r.emptyFolders, dir)
		if r.exclude.excludes(path) {
			continue
		}

		switch target, mode, err := r.resolveEntry(name, filepath.Join(place, entry.Name()), entry.Type()); {
		case err != nil:
			r.wrong.Add(err)
		case mode.IsDir():
			r.emptyFolders[path] = name
			if err := r.readEntries(ctx, name, target, path); err != nil {
				return err
			}
		default:
			r.wrong.Add(r.readFile(name, path, mode))
		}
	}
	return nil
}

// readExcludeFilesAbove applies the exclusions of each export that contains the source directory.
func (r *folderReader) readExcludeFilesAbove() error {
	inner := ""
	for folder := r.root; folder != filepath.Dir(folder); {
		folder, inner = filepath.Dir(folder), "/"+filepath.Base(folder)+inner
		if err := r.readExcludeFile(folder, inner, r.dir); err != nil {
			return err
		}
	}
	return nil
}

// readExcludeFile applies the exclusions that an export has recorded in a local directory, if any. The
// subdirectory inner, which is "" or as in "/a/b", is imported to the directory target of the tree.
func (r *folderReader) readExcludeFile(folder, inner, target string) error {
	name := filepath.Join(folder, excludeFile)
	switch info, err := os.Stat(name); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return validate.Error(name + " is not a regular file")
	}
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()

	// An empty file is the remainder of an export that has failed.
	contents, err := foreign.Read(f, name, foreign.Names{})
	if err != nil || len(contents.Files) > 0 || len(contents.Exclusions) == 0 {
		return validate.Error(name + ` must have only lines such as {"exclude":"secrets"}, as "doozer export" writes them`)
	}
	return r.exclude.addRecorded(r.Invocation, contents.Exclusions, target, foreign.Names{Strip: inner, Escape: r.names.Escape})
}

// isExcludedPlace reports whether a real path lies in the source directory, and is excluded there.
func (r *folderReader) isExcludedPlace(place string) bool {
	rel, _ := filepath.Rel(r.root, place) // after an error rel is empty, which IsLocal rejects
	renamed, _ := r.names.Rename("/" + filepath.ToSlash(rel))
	return filepath.IsLocal(rel) && r.exclude.excludes(r.under+renamed)
}

// resolveEntry returns the real path and mode of a directory entry, following a symbolic link. It
// returns an error if the import must not read the target.
func (r *folderReader) resolveEntry(name, place string, mode fs.FileMode) (string, fs.FileMode, error) {
	if mode&fs.ModeSymlink != 0 {
		info, err := os.Stat(name)
		if err == nil {
			place, err = filepath.EvalSymlinks(place)
		}
		if err != nil {
			return "", 0, validate.Errorf("%s is a symbolic link that cannot be followed: %v", name, err)
		}
		mode = info.Mode()
	}

	rel, _ := filepath.Rel(r.root, place) // after an error rel is empty, which IsLocal rejects
	switch {
	case slices.Contains(r.open, place):
		return "", 0, validate.Errorf("%s leads by a symbolic link to a directory that contains it", name)
	case slices.ContainsFunc(strings.Split(filepath.ToSlash(rel), "/"), isVersionControl):
		return "", 0, validate.Errorf("%s is a symbolic link to version control data", name)
	case r.isExcludedPlace(place):
		return "", 0, validate.Errorf("%s leads by a symbolic link to %s, which is excluded: exclude both, or neither", name, place)
	case !filepath.IsLocal(rel) && !r.tracked()[place]:
		return "", 0, validate.Errorf("%s leads by a symbolic link to %s, which is neither in the source directory nor tracked by git",
			name, place)
	}
	return place, mode, nil
}

// trackedPlaces returns the paths of the files that the git repository around folder tracks, and of
// their parent directories within that repository. Without git or a repository it returns nil.
func trackedPlaces(ctx context.Context, inv *subcmd.Invocation, folder string) map[string]bool {
	// Run git in the directory that contains .git, which no commit can create. In the source directory,
	// git could mistake committed files for a bare repository, whose index can name any file of the
	// machine.
	for {
		if _, err := os.Lstat(filepath.Join(folder, ".git")); err == nil {
			break
		}
		if folder == filepath.Dir(folder) {
			return nil
		}
		folder = filepath.Dir(folder)
	}

	var names, complaint strings.Builder
	cmd := exec.CommandContext(ctx, "git", "-c", "core.fsmonitor=", "ls-files", "-z", "--recurse-submodules")
	cmd.Dir, cmd.Stdout, cmd.Stderr = folder, &names, &complaint
	if err := inv.Runner.RunCheck(cmd); err != nil {
		inv.Report("git ls-files: %s", cmp.Or(strings.TrimSpace(complaint.String()), err.Error()))
		return nil
	}

	places := make(map[string]bool)
	for name := range strings.SplitSeq(names.String(), "\x00") {
		for ; name != "."; name = filepath.Dir(name) {
			places[filepath.Join(folder, name)] = true
		}
	}
	return places
}

// isVersionControl reports whether name is the data directory of a version control system. Such a
// directory holds all earlier versions, and often an access token.
func isVersionControl(name string) bool {
	return slices.Contains([]string{".git", ".hg", ".svn", ".bzr", ".jj"}, name)
}

// readFile adds a regular file. Everything else, such as a pipe, is an error.
func (im *importer) readFile(name, path string, mode fs.FileMode) error {
	if !mode.IsRegular() {
		return validate.Error(name + " is neither a regular file nor a directory")
	}
	if err := validate.Path(path, false); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}

	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	value, err := io.ReadAll(io.LimitReader(f, store.MaxValue+1))
	if err != nil {
		return err
	}
	if len(value) > store.MaxValue {
		return fmt.Errorf("%s: %w", name, client.ErrValueTooLarge)
	}
	im.addFile(path, name, value, "", 0)
	return nil
}
