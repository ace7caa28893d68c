package store

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
)

// refStore is a simple reference model of the store. Each file keeps all its versions, and each
// directory all entries that it ever had. A directory exists while there is a file below it.
type refStore struct {
	files   map[string][]refVersion
	entries map[string][]string // the paths in each directory, sorted
	events  []Event
	rev     int64
	raised  int               // mutations that needed a format, and had it
	fields  map[string][]byte // of the changes of the present mutation, by path
}

type refVersion struct {
	seqn   int64
	value  []byte
	fields []byte
	del    bool

	created, writes int64
}

func newRefStore() *refStore {
	return &refStore{files: map[string][]refVersion{}, entries: map[string][]string{}}
}

func (s *refStore) get(path string, at int64) ([]byte, int64) {
	versions := s.files[path]
	for i := len(versions) - 1; i >= 0; i-- {
		if v := versions[i]; v.seqn <= at {
			if !v.del {
				return v.value, v.seqn
			}
			break
		}
	}
	if path == "/" || s.exists(path, at) {
		return nil, Dir
	}
	return nil, Missing
}

// fieldsOf returns the fields of the change that set a file.
func (s *refStore) fieldsOf(path string, at int64) []byte { return s.versionOf(path, at).fields }

// originOf returns the revision that created a file, and the number of writes since.
func (s *refStore) originOf(path string, at int64) (created, writes int64) {
	v := s.versionOf(path, at)
	return v.created, v.writes
}

// versionOf returns the version of a file, or an empty one if it does not exist.
func (s *refStore) versionOf(path string, at int64) refVersion {
	for _, v := range slices.Backward(s.files[path]) {
		if v.seqn <= at {
			if v.del {
				break
			}
			return v
		}
	}
	return refVersion{}
}

// list returns the names in dir, sorted.
func (s *refStore) list(dir string, at int64) (names []string) {
	for _, path := range s.entries[dir] {
		if s.exists(path, at) {
			names = append(names, path[len(dirPrefix(dir)):])
		}
	}
	return names
}

// exists reports whether there is a file at a path, or below it.
func (s *refStore) exists(path string, at int64) bool {
	return s.isFile(path, at) ||
		slices.ContainsFunc(s.entries[path], func(kid string) bool { return s.exists(kid, at) })
}

// addPath adds a path and its parents to their directories.
func (s *refStore) addPath(path string) {
	for ; path != "/"; path = parentDir(path) {
		dir := parentDir(path)
		if i, found := slices.BinarySearch(s.entries[dir], path); !found {
			s.entries[dir] = slices.Insert(s.entries[dir], i, path)
		}
	}
}

func (s *refStore) isFile(path string, at int64) bool {
	versions := s.files[path]
	for i := len(versions) - 1; i >= 0; i-- {
		if versions[i].seqn <= at {
			return !versions[i].del
		}
	}
	return false
}

// walk returns the matching files below dir, depth first.
func (s *refStore) walk(dir string, glob *regexp.Regexp, at int64) (paths []string) {
	for _, path := range s.entries[dir] {
		if !s.isFile(path, at) {
			paths = append(paths, s.walk(path, glob, at)...)
		} else if glob.MatchString(path) {
			paths = append(paths, path)
		}
	}
	return paths
}

// within applies a mutation with apply if the tree has the format that it needs.
func (s *refStore) within(seqn int64, format int, apply func() error) error {
	text, _ := s.get("/ctl/format", seqn)
	switch {
	case format == 0:
		return apply()
	case format > 1 || string(text) != "1":
		return s.end(seqn, ErrBadMutation)
	}
	s.raised++
	return apply()
}

// apply applies a single Set or Del.
func (s *refStore) apply(seqn int64, st Step) error {
	err := s.do(seqn, st.Path, st.Value, st.Rev, st.Kind == Del)
	if err == nil {
		s.cascade(seqn, st)
	}
	return s.end(seqn, err)
}

// cascade makes the changes that belong to a step.
func (s *refStore) cascade(seqn int64, st Step) {
	if st.Kind == Del {
		s.cascadeDelete(seqn, st.Path)
	}
	if st.Persistent {
		s.fields = nil
		s.cascadeChange(seqn, "/ctl/link"+st.Path, true)
	}
}

// txn checks all steps against the tree before the transaction, and then applies them.
func (s *refStore) txn(seqn int64, steps []Step) error {
	for i, st := range steps {
		if err := s.checkStep(seqn, st); err != nil {
			return s.end(seqn, &StepError{i, err})
		}
	}

	deleted := make([][]string, len(steps))
	for i, st := range steps {
		if st.Kind == DelRange {
			deleted[i] = s.filesIn(st, seqn)
			for _, path := range deleted[i] {
				s.fields[path] = st.Fields
				s.do(seqn, path, nil, Clobber, true)
			}
		}
		if st.Kind != Set && (st.Kind != Del || !s.isFile(st.Path, seqn)) {
			continue
		}
		if s.do(seqn, st.Path, st.Value, Clobber, st.Kind == Del) != nil {
			panic("half a transaction")
		}
	}

	for i, st := range steps {
		s.cascade(seqn, st)
		for _, path := range deleted[i] {
			s.cascadeChange(seqn, "/ctl/link"+path, true)
		}
	}

	for _, path := range slices.Concat(deleted...) {
		s.markDeletion(seqn, path)
	}
	return s.end(seqn, nil)
}

// markDeletion notes that a file was deleted, if its directory has a file for that.
func (s *refStore) markDeletion(seqn int64, path string) {
	mark := "/ctl/deleted" + strings.TrimSuffix(parentDir(path), "/") + "/-"
	if text, _ := s.get("/ctl/format", seqn); string(text) == "1" && s.isFile(mark, seqn) {
		s.cascadeChange(seqn, mark, false)
	}
}

func (s *refStore) checkStep(seqn int64, st Step) error {
	if st.Kind > Del {
		return s.checkComparison(seqn, st)
	}
	if st.Kind != Check {
		return s.checkChange(seqn, st.Path, st.Rev, st.Kind == Del)
	}

	switch _, rev := s.get(st.Path, seqn); {
	case rev == Dir:
		return ErrIsDir
	case rev == st.Rev, rev != Missing && st.Rev == Clobber:
		return nil
	}
	return ErrRevMismatch
}

// cascadeDelete makes the changes that belong to the deletion of path, if that was deleted at seqn.
func (s *refStore) cascadeDelete(seqn int64, path string) {
	s.fields = nil
	if last := s.files[path]; len(last) == 0 || last[len(last)-1].seqn != seqn || !last[len(last)-1].del {
		return
	}
	s.cascadeChange(seqn, "/ctl/link"+path, true)
	s.markDeletion(seqn, path)
	if name, ok := strings.CutPrefix(path, "/ctl/sess/"); ok && !strings.Contains(name, "/") {
		s.cascadeChange(seqn, "/ctl/gone/"+name, false)
	}
}

func (s *refStore) cascadeChange(seqn int64, path string, del bool) {
	if all := s.files[path]; len(all) == 0 || all[len(all)-1].seqn != seqn {
		s.do(seqn, path, nil, Clobber, del)
	}
}

// end stores the result of seqn.
func (s *refStore) end(seqn int64, err error) error {
	s.rev = seqn
	if err != nil {
		s.fields = nil
		s.do(seqn, "/ctl/err", []byte(err.Error()), Clobber, false)
	}
	return err
}

// checkChange returns the error of a set or deletion.
func (s *refStore) checkChange(seqn int64, path string, rev int64, del bool) error {
	_, cur := s.get(path, seqn)
	if cur == Dir {
		return ErrIsDir
	}

	for dir := path; !del && dir != "/"; dir = parentDir(dir) {
		if dir != path && s.isFile(dir, seqn) {
			return ErrNotDir
		}
	}

	if rev != Clobber && cur > rev {
		return ErrRevMismatch
	}
	return nil
}

func (s *refStore) do(seqn int64, path string, value []byte, rev int64, del bool) error {
	_, cur := s.get(path, seqn)
	if err := s.checkChange(seqn, path, rev, del); err != nil || del && cur == Missing {
		return err
	}

	e := Event{Seqn: seqn, Path: path, Del: del, Fields: s.fields[path]}
	if !del {
		e.Value, e.Rev = value, seqn
	}

	next := refVersion{seqn: seqn, value: value, fields: e.Fields, del: del}
	if text, _ := s.get("/ctl/format", seqn); string(text) == "1" && !del {
		next.created, next.writes = s.originOf(path, seqn)
		switch {
		case cur == Missing:
			next.created, next.writes = seqn, 1
		case next.created > 0:
			next.writes++
		}
	}

	e.Created, e.Writes = next.created, next.writes
	s.events = append(s.events, e)
	s.files[path] = append(s.files[path], next)
	s.addPath(path)
	return nil
}

// since returns the matching events of [from, to].
func (s *refStore) since(glob string, from, to int64) (list []Event) {
	re := toRegexp(glob)
	for _, e := range s.events {
		if from <= e.Seqn && e.Seqn <= to && re.MatchString(e.Path) {
			if n := len(list); n > 0 && list[n-1].Seqn == e.Seqn {
				list[n-1].More = true
			}
			list = append(list, e)
		}
	}
	return list
}

// modelRegexps has the regular expressions that the models need all the time.
var modelRegexps = map[string]*regexp.Regexp{}

func init() {
	for _, glob := range append(modelGlobs, ctl.Quotas+"/**") {
		modelRegexps[glob] = toRegexp(glob)
	}
}

// toRegexp translates a glob into a regular expression.
func toRegexp(glob string) *regexp.Regexp {
	if re := modelRegexps[glob]; re != nil {
		return re
	}
	s := regexp.QuoteMeta(glob)
	s = strings.ReplaceAll(s, `\*\*`, `.*`)
	s = strings.ReplaceAll(s, `\*`, `[^/]*`)
	s = strings.ReplaceAll(s, `\?`, `[^/]`)
	return regexp.MustCompile(`^(?s:` + s + `)$`)
}

func sameEvent(a, b Event) bool {
	return a.Seqn == b.Seqn && a.Path == b.Path && bytes.Equal(a.Value, b.Value) &&
		a.Rev == b.Rev && bytes.Equal(a.Fields, b.Fields) && a.Del == b.Del && a.More == b.More &&
		a.Created == b.Created && a.Writes == b.Writes
}
