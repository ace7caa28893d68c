package render

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"text/template"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/store"
)

// file is a file in the form that templates use.
type file struct {
	Path  string
	Value string
	Rev   int64
}

// templateFunctions returns the functions that a template can call. Those that read the tree read
// from l.
func templateFunctions(l *Files) template.FuncMap {
	funcs := comparisonFunctions()
	maps.Copy(funcs, conversionFunctions(l))
	maps.Copy(funcs, arithmeticFunctions())
	maps.Copy(funcs, template.FuncMap{
		"get":      l.getFile,
		"getv":     l.getValue,
		"gets":     l.getFiles,
		"getvs":    l.getValues,
		"exists":   l.fileExists,
		"ls":       func(dir string) ([]string, error) { return l.listNames(dir, false) },
		"lsdir":    func(dir string) ([]string, error) { return l.listNames(dir, true) },
		"tree":     l.getTree,
		"service":  l.listInstances,
		"default":  orDefault,
		"json":     parseJSON,
		"env":      l.getVariable,
		"base":     path.Base,
		"dir":      path.Dir,
		"join":     l.joinValues,
		"split":    strings.Split,
		"replace":  strings.ReplaceAll,
		"trim":     strings.TrimSpace,
		"upper":    strings.ToUpper,
		"lower":    strings.ToLower,
		"contains": strings.Contains,

		// These functions take their input last, so that they work in a pipeline.
		"joinList":   func(sep string, list any) (string, error) { return l.joinValues(list, sep) },
		"splitList":  func(sep, text string) []string { return strings.Split(text, sep) },
		"replaceAll": func(from, to, text string) string { return strings.ReplaceAll(text, from, to) },
		"hasText":    func(part, text string) bool { return strings.Contains(text, part) },
		"hasPrefix":  func(part, text string) bool { return strings.HasPrefix(text, part) },
		"hasSuffix":  func(part, text string) bool { return strings.HasSuffix(text, part) },
		"withTag":    func(tag string, list []instance) []instance { return selectByTag(list, tag, true) },
		"withoutTag": func(tag string, list []instance) []instance { return selectByTag(list, tag, false) },
	})
	return funcs
}

func newFile(f client.File) file { return file{f.Path, textfile.Text(f.Value), f.Rev} }

// findFile returns the file at path, and whether it exists. It returns an error if the path is invalid,
// or outside of the glob, and errNotLoaded if the file has yet to be read.
func (l *Files) findFile(path string) (client.File, bool, error) {
	if err := validate.Path(path, false); err != nil {
		return client.File{}, false, err
	}
	if !l.includesPath(path) {
		return client.File{}, false, l.outsideError(path)
	}
	f, ok := l.files[path]
	l.noteLookup(path, f.Path)
	return f, ok, l.need(path)
}

// outsideError returns the error for a path or a glob whose files -glob does not match.
func (l *Files) outsideError(glob string) error {
	return validate.Errorf("%s is outside of -glob %s", glob, cmp.Or(l.glob, "(default: all outside of /ctl)"))
}

// needListing is need for a listing. It returns an error if -glob can never match a file of the listing,
// which would then stay empty.
func (l *Files) needListing(glob string) error {
	start := func(glob string) string {
		if i := strings.IndexAny(glob, "?*"); i >= 0 {
			return glob[:i]
		}
		return dirPrefix(glob)
	}
	if a, b := start(glob), start(l.glob); !strings.HasPrefix(a, b) && !strings.HasPrefix(b, a) {
		return l.outsideError(glob)
	}
	if !isList(glob) {
		glob += "**" // the file, or the files of the directory
	}
	return l.need(glob)
}

// includesPath reports whether the glob matches a path, or is a directory above it.
func (l *Files) includesPath(path string) bool {
	if l.glob == "" {
		return !ctl.Contains(path)
	}
	g, err := store.CompileGlob(l.glob)
	return err == nil && (g.Match(path) || strings.HasPrefix(path, dirPrefix(l.glob)))
}

func (l *Files) fileExists(path string) (bool, error) {
	_, ok, err := l.findFile(path)
	return ok, err
}

func (l *Files) getFile(path string) (file, error) {
	f, ok, err := l.findFile(path)
	if err == nil && !ok {
		err = fmt.Errorf("%s: %w", path, client.ErrNoEnt)
	}
	return newFile(f), err
}

func (l *Files) getValue(path string, other ...string) (string, error) {
	f, err := l.getFile(path)
	if errors.Is(err, client.ErrNoEnt) && len(other) > 0 {
		return other[0], nil
	}
	return f.Value, err
}

// getFiles returns the files that match a glob, or that lie below a directory.
func (l *Files) getFiles(glob string) ([]file, error) {
	g, err := validate.Glob(glob)
	if err != nil {
		return nil, err
	}
	if err := l.needListing(glob); err != nil {
		return nil, err
	}

	list := l.matchFiles(g)
	l.noteLookup(glob, "")
	if len(list) > 0 {
		l.noteLookup(glob, list[0].Path)
	} else if !isList(glob) {
		l.maybeDirs[glob] = true
	}
	return list, nil
}

// matchFiles returns the loaded files that match a glob, or that lie at or below a plain path.
func (l *Files) matchFiles(g store.Glob) (list []file) {
	prefix := dirPrefix(g.String())
	wildcard := strings.IndexAny(prefix, "?*")
	if wildcard >= 0 {
		prefix = prefix[:wildcard]
	}
	order := l.inOrder()
	for i := firstFrom(order, prefix); i < len(order) && strings.HasPrefix(order[i], prefix); i++ {
		if path := strings.TrimSuffix(order[i], "/"); wildcard < 0 || g.Match(path) {
			list = append(list, newFile(l.files[path]))
		}
	}
	return list
}

// inOrder returns the paths of all files in byte order, with a slash after each, so that the files
// of a directory are neighbours. It sorts them at the first call.
func (l *Files) inOrder() []string {
	if l.order == nil {
		l.order = make([]string, 0, len(l.files))
		for path := range l.files {
			l.order = append(l.order, path+"/")
		}
		slices.Sort(l.order)
	}
	return l.order
}

// firstFrom returns the index of the first text that is at or after from.
func firstFrom(order []string, from string) int {
	i, _ := slices.BinarySearch(order, from)
	return i
}

func (l *Files) getValues(glob string) (values []string, err error) {
	list, err := l.getFiles(glob)
	for _, f := range list {
		values = append(values, f.Value)
	}
	return values, err
}

// getTree returns a directory as an object, with an object for each subdirectory, and the text of
// each file.
func (l *Files) getTree(dir string) (map[string]any, error) {
	if dir != "/" {
		if err := validate.Path(strings.TrimSuffix(dir, "/"), false); err != nil {
			return nil, err
		}
	}
	prefix := dirPrefix(dir)
	files, err := l.getFiles(prefix + "**")
	if len(files) == 0 {
		l.maybeFiles[prefix+"**"] = true
	}

	root := make(map[string]any)
	for _, f := range files {
		object, names := root, strings.Split(f.Path[len(prefix):], "/")
		for _, name := range names[:len(names)-1] {
			inner, ok := object[name].(map[string]any)
			if !ok {
				inner = make(map[string]any)
				object[name] = inner
			}
			object = inner
		}
		object[names[len(names)-1]] = f.Value
	}
	return root, err
}

// listNames returns the names in a directory, or only those of directories.
func (l *Files) listNames(dir string, dirs bool) (list []string, err error) {
	if dir != "/" {
		if err := validate.Path(strings.TrimSuffix(dir, "/"), true); err != nil {
			return nil, err
		}
	}
	prefix := dirPrefix(dir)
	if err := l.needListing(prefix + "**"); err != nil {
		return nil, err
	}

	order, found := l.inOrder(), ""
	for i := firstFrom(order, prefix); i < len(order); {
		rest, ok := strings.CutPrefix(order[i], prefix)
		if !ok {
			break
		}
		name, below, _ := strings.Cut(rest, "/")
		if name != "" && (below != "" || !dirs) {
			list, found = append(list, name), strings.TrimSuffix(order[i], "/")
		}
		i++
		if below != "" { // skip the other files in this subdirectory
			i += firstFrom(order[i:], prefix+name+"0") // "0" is the byte after "/"
		}
	}
	l.noteLookup(prefix+"**", found)
	slices.Sort(list)
	return list, nil
}

// getVariable is the function "env".
func (l *Files) getVariable(name string) string {
	value := os.Getenv(name)
	l.hasReadEnv = l.hasReadEnv || value != ""
	return value
}
