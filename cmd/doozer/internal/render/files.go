package render

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Files has the current files that match a glob, all from one revision. Without a glob it
// begins with none, and reads more files as they are needed.
type Files struct {
	glob   string   // if empty, files outside /ctl are loaded on demand
	needed string   // a glob that matches all files that were needed so far; empty: none were
	wanted string   // the glob for which need has last returned errNotLoaded
	once   onceRead // what ReadOnce has read
	mirror *client.Mirror
	view   *client.View // the snapshot of the mirror from which the files were taken
	state  *State       // the state of that view; nil before the first one
	files  map[string]client.File
	order  []string // the cached result of inOrder, or nil

	execution         // the state of the latest Execute
	allowed   lookups // what an earlier rendering found, as the baseline for detecting lost permissions
	// allowedAt is the revision of the mirror's last full read when the field allowed was saved. Until
	// the next full read, the same access rules apply.
	allowedAt int64
}

// execution holds the state that a template's functions record during one Execute.
type execution struct {
	lookups   lookups
	maybeDirs map[string]bool // the plain paths whose listing is empty, which may be directories
	// maybeFiles holds the globs for which the template function "tree" found nothing, perhaps
	// because its argument is a file instead of a directory.
	maybeFiles map[string]bool
	warnings   []string
	hasReadEnv bool // the function "env" has returned a value, which an error may quote
}

// FilesMatching returns a set of the files that match a glob. If glob is "", the set holds the files
// outside /ctl that a template asks for. It is empty until Load is called.
func FilesMatching(glob string) *Files { return &Files{glob: glob} }

// FilesBelow returns the files below a directory. For the root, it omits /ctl. The result is empty until
// Load.
func FilesBelow(dir string) *Files {
	if dir == "/" {
		return &Files{needed: "/**"}
	}
	return &Files{glob: dirPrefix(dir) + "**"}
}

// LoadsOnDemand reports whether the set has the files that a template asks for. It then needs only the file
// itself for a path without wildcards.
func (l *Files) LoadsOnDemand() bool { return l.glob == "" }

// Len returns the number of files.
func (l *Files) Len() int { return len(l.files) }

// Paths returns the paths of all files, sorted.
func (l *Files) Paths() []string { return slices.Sorted(maps.Keys(l.files)) }

// Value returns the value of the file at one of the Paths.
func (l *Files) Value(path string) []byte { return l.files[path].Value }

// MirrorFunc returns a mirror of a glob, as client.Client.Mirror does.
type MirrorFunc func(ctx context.Context, glob string) (*client.Mirror, error)

// Load reads all files, and follows their changes until Close.
func (l *Files) Load(ctx context.Context, mirror MirrorFunc) error {
	return l.loadNeeded(func(glob string) error {
		m, err := mirror(ctx, glob)
		if err != nil {
			return err
		}
		l.Close()
		l.mirror, l.files, l.order = m, nil, nil
		l.TakeView(m.View())
		return nil
	})
}

// loadNeeded calls load with a glob that matches all needed files, if there are any.
func (l *Files) loadNeeded(load func(glob string) error) error {
	glob := cmp.Or(l.glob, l.needed)
	if glob == "" {
		return nil
	}
	err := load(glob)
	if l.glob == "" && glob != "/**" && errors.Is(err, client.ErrPermission) {
		l.needed = "/**" // every user may mirror "/**", and thereby notices new rules: see CheckAccess
		err = load(l.needed)
	}
	return err
}

// MayLoadAgain reports whether another Load may succeed after an error of Next: after a permission error,
// Load can fall back on "/**".
func (l *Files) MayLoadAgain(err error) bool {
	return l.glob == "" && l.needed != "/**" && errors.Is(err, client.ErrPermission)
}

// hidesCtl reports whether path is below /ctl, and no glob asked for it.
func (l *Files) hidesCtl(path string) bool { return l.glob == "" && ctl.Contains(path) }

// errNotLoaded means that files are needed that were not read. After another Load the caller can
// repeat what it did.
var errNotLoaded = errors.New("the template needs files that are not loaded yet")

// need notes that the files that match a glob are needed. It returns errNotLoaded if they were not
// read.
func (l *Files) need(glob string) error {
	g, err := validate.Glob(glob)
	if err != nil {
		return err
	}

	switch {
	case l.glob != "", l.isLoaded(g):
		return nil
	case l.needed == "":
		l.needed = g.String()
	case !covers(l.needed, g):
		l.needed = commonDir(dirPrefix(g.Dir()), l.needed) + "**"
	}
	l.wanted = g.String()
	return errNotLoaded
}

// isLoaded reports whether the files that match g were read on demand.
func (l *Files) isLoaded(g store.Glob) bool {
	if l.once.globs == nil {
		return covers(l.needed, g)
	}
	return slices.ContainsFunc(l.once.globs, func(read string) bool { return covers(read, g) })
}

// covers reports whether glob is known to match all files that g matches.
func covers(glob string, g store.Glob) bool {
	dir, whole := strings.CutSuffix(glob, "**")
	return glob == g.String() || whole && strings.HasPrefix(dirPrefix(g.Dir()), dir)
}

// dirPrefix returns the common prefix of all paths in a directory.
func dirPrefix(dir string) string { return strings.TrimSuffix(dir, "/") + "/" }

// commonDir returns the longest text up to a slash with which both paths begin.
func commonDir(a, b string) string {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return a[:1+strings.LastIndexByte(a[:n], '/')]
}

// Next waits for a change, and updates the files. If no files are being followed, it waits for the end
// of ctx. While a rule forbids all files, they stay as they are, unless MayLoadAgain is true for that error.
func (l *Files) Next(ctx context.Context) error {
	if l.mirror == nil {
		<-ctx.Done()
		return ctx.Err()
	}
	for rev := l.view.Rev(); ; {
		v, err := l.mirror.Next(ctx, rev)
		if err != nil {
			return err
		}
		if rev = v.Rev(); l.MayLoadAgain(v.Forbidden()) {
			return v.Forbidden()
		} else if v.Forbidden() != nil {
			continue
		}
		// A new view without changes means that the mirror has read all files again, as after a change of
		// the access rules.
		isReread, state := len(v.ChangesSince(l.view)) == 0, l.state
		if l.TakeView(v) || isReread {
			return nil
		}
		l.state = state // only hidden files have changed
		state.extendTo(v)
	}
}

// TakeView replaces the files by those of a view, and reports whether they differ. It looks only at
// the changes.
func (l *Files) TakeView(v *client.View) (differ bool) {
	if l.files == nil {
		l.view, l.files = new(client.View), make(map[string]client.File, v.Len())
	}
	for _, ev := range v.ChangesSince(l.view) {
		if l.hidesCtl(ev.Path) {
			continue
		}
		differ = true
		if _, had := l.files[ev.Path]; had == ev.Del {
			l.reorder(ev.Path)
		}
		if ev.Del {
			delete(l.files, ev.Path)
		} else {
			l.files[ev.Path], _ = v.Get(ev.Path)
		}
	}
	l.view, l.state = v, &State{view: v}
	return differ
}

// reorder inserts path into l.order if it is absent, and otherwise removes it.
func (l *Files) reorder(path string) {
	if l.order == nil {
		return
	}
	if i, found := slices.BinarySearch(l.order, path+"/"); found {
		l.order = slices.Delete(l.order, i, i+1)
	} else {
		l.order = slices.Insert(l.order, i, path+"/")
	}
}

// Close stops following the files.
func (l *Files) Close() {
	if l.mirror != nil {
		l.mirror.Close()
	}
}
