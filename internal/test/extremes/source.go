package extremes

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"path"
	"strconv"
	"strings"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Source draws the fields of the requests of one action. It repeats its choices for each request, so that
// the requests have one shape, and their effects add up. They differ in their numbers, and in the files and
// revisions that they refer to.
type Source struct {
	cluster *Cluster
	seed    uint64
	shape   *rand.Rand // begins again for each request
	details *rand.Rand // continues
	number  int        // counts the requests, and the elements of their lists
	drawn   int        // the bytes of the present request's texts and values
	weight  int        // the most that the present request can add to the size of a tree
}

// theme is a choice that all actions of a program share, because many effects add up only if no other action
// takes the room.
type theme string

const (
	mixed       theme = "mixed fields"
	smallFiles  theme = "small files"
	largeValues theme = "large values"
	longPaths   theme = "long paths"
	everyday    theme = "everyday fields" // short paths, small values and cheap globs
)

func newSource(c *Cluster, seed uint64) *Source {
	return &Source{cluster: c, seed: seed, details: rand.New(rand.NewPCG(seed, 1))}
}

func (s *Source) beginRequest() {
	s.shape = rand.New(rand.NewPCG(s.seed, 0))
	s.number, s.drawn, s.weight = s.number+1, 0, 0
}

// OneOf chooses one of some values. A value that is listed twice is twice as likely.
func OneOf[T any](s *Source, values ...T) T { return values[s.shape.IntN(len(values))] }

// OneIn is true for one in n shapes.
func (s *Source) OneIn(n int) bool { return s.shape.IntN(n) == 0 }

// Amount chooses a number: a small one, the limit, or rarely one beyond it.
func (s *Source) Amount(limit int) int {
	if s.OneIn(16) {
		return OneOf(s, limit+1, limit+1, 2*limit)
	}
	return OneOf(s, 1, 1, min(3, limit), max(limit/16, 1), limit, limit)
}

// Repeat calls add for each element of a list of up to about limit elements, which all have one shape. It
// stops when the request is as large as a frame.
func (s *Source) Repeat(limit int, add func()) {
	n, seed, outer := s.Amount(limit), s.shape.Uint64(), s.shape
	for ; n > 0 && s.drawn < proto.MaxFrame/2; n-- {
		s.shape = rand.New(rand.NewPCG(seed, 0))
		add()
		s.number++
	}
	s.shape = outer
}

// Number returns a new number for each request, one of a few, or always the same.
func (s *Source) Number() int { return OneOf(s, s.number, s.number, s.number%32, s.number%32, 0) }

// length is Amount for the bytes of a field. It also tries whether the field has a limit at all.
func (s *Source) length(limit int) int {
	if s.OneIn(64) {
		return max(limit+1, 64<<10+1)
	}
	return s.Amount(limit)
}

// fill returns at most n bytes that are valid in a name. Dots, dashes and commas sort before the slash, and so
// divide a range of names.
func (s *Source) fill(n int) string {
	unit := OneOf(s, "x", "a.", "a.", "a.", "a-b,c+d%", "é")
	s.drawn += max(n, 0)
	return strings.Repeat(unit, max(n, 0)/len(unit))
}

// Text returns a text with a length from the extremes of a limit.
func (s *Source) Text(limit int) string {
	text := "t" + s.fill(OneOf(s, limit, s.length(limit))-1)
	s.weight += len(text)
	return text
}

// Value returns the value of a file.
func (s *Source) Value() []byte {
	quota := s.cluster.quota
	switch s.cluster.theme {
	case smallFiles, longPaths, everyday:
		return s.valueOf(OneOf(s, 0, 1, 100))
	case largeValues:
		return s.valueOf(quota / 40)
	}
	return s.valueOf(OneOf(s, 0, 100, quota/40, quota/8, s.length(store.MaxValue)))
}

// valueOf returns a value of n bytes. Some are deeply nested JSON or YAML, for the routes that parse values.
func (s *Source) valueOf(n int) []byte {
	s.drawn, s.weight = s.drawn+n, s.weight+n
	unit := OneOf(s, "x", "x", "[", `{"a":`, "- ", "\n", "\x00")
	return bytes.Repeat([]byte(unit), n/len(unit)+1)[:n]
}

// Path returns the path of a file: mostly in the user's directory, and sometimes one that the user must not
// change.
func (s *Source) Path() string {
	p := s.newPath()
	switch {
	case s.OneIn(32):
		p = OneOf(s, "/", heldLock, "/ctl/sess/"+s.cluster.otherSession, "/ctl/drain"+p, "/other"+p, p+"//")
	case s.OneIn(4):
		p = s.file().path
	}
	return s.weigh(p)
}

// newPath returns a path in the user's directory that can be long and deep. Its number is in its first name, so
// that it needs its own directories, or in its last one, so that it has a long prefix in common with others.
func (s *Source) newPath() string {
	number := fmt.Sprintf("%06d", s.Number())
	names, length := OneOf(s, 1, s.Amount(store.MaxNames-1)), s.length(store.MaxPath)
	switch s.cluster.theme {
	case smallFiles, largeValues, everyday:
		names, length = 1, 0
	case longPaths:
		length = store.MaxPath
	}
	spare := max(length-len(Dir+"/"+number)-2*(names-1), 0)
	long, deep := s.fill(spare), strings.Repeat("/d", names-1)
	if s.OneIn(3) {
		return Dir + "/" + long + number[:1] + deep + number[1:]
	}
	return Dir + "/" + number + long + deep
}

// weigh adds a path and all its directories to the weight of the request.
func (s *Source) weigh(p string) string {
	for i := range len(p) + 1 {
		if i == len(p) || p[i] == '/' {
			s.weight += entryBytes + i
		}
	}
	return p
}

// file returns a file that existed before the batch: the same one for the whole batch, or each in turn.
func (s *Source) file() file {
	files := s.cluster.census.files
	i := OneOf(s, s.number, s.cluster.batches)
	if len(files) == 0 {
		return file{path: Dir + "/no-1"}
	}
	return files[i%len(files)]
}

// Move returns the fields for a move of an existing file. The new path and value together are no longer than
// the old ones, if that is possible, so the move seems to need no room.
func (s *Source) Move() (from, to string, value []byte) {
	old, to := s.file(), s.weigh(s.newPath())
	return old.path, to, s.valueOf(max(len(old.path)+old.bytes-len(to), 0))
}

// Directory returns the path of a directory.
func (s *Source) Directory() string {
	return OneOf(s, Dir, Dir, Dir, Dir, "/", path.Dir(s.file().path), s.Path())
}

// selectiveGlobs are the formats of globs with which each of many programs watches a few files of its own.
var selectiveGlobs = []string{
	Dir + "/own-%d", Dir + "/own-%d/**", Dir + "/*/own-%d", Dir + "/*/own-%d/*", Dir + "/*/*/own-%d", Dir + "/**/own-%d",
}

// Glob returns a glob that matches all files, few, or none after a long comparison.
func (s *Source) Glob() string {
	switch s.shape.IntN(8) {
	case 0, 1:
		return OneOf(s, Dir+"/**", Dir+"/**", Dir+"/*", "/**")
	case 2:
		return OneOf(s, Dir+"/*", s.Path())
	case 3:
		return Dir + "/" + strconv.Itoa(s.Number()) + "/*"
	}

	if s.cluster.theme == everyday {
		return OneOf(s, Dir+"/**", fmt.Sprintf(OneOf(s, selectiveGlobs...), s.Number()))
	}

	// The random beginning keeps an index from sharing the work for several globs.
	glob := Dir + "/"
	for range OneOf(s, 0, 16, 16) {
		glob += []string{"?", "*?"}[s.details.IntN(2)]
	}
	end := OneOf(s, "", "-"+strconv.Itoa(s.number), "-"+strconv.Itoa(s.number))
	unit := OneOf(s, "*x", "*?", "*.", "**?", "?", "*/")
	n := max(OneOf(s, store.MaxPath, s.length(store.MaxPath))-len(glob)-len(end)-1, 0)
	s.drawn += n
	return glob + strings.Repeat(unit, n/len(unit)) + "?" + end
}

// Bound returns a name at which a range begins or ends, or "" for an open end.
func (s *Source) Bound() string {
	name, _, _ := strings.Cut(strings.TrimPrefix(s.file().path, Dir+"/"), "/")
	long := s.fill(OneOf(s, store.MaxPath-1, s.length(store.MaxPath-1)))
	return OneOf(s, "", name, long, long)
}

// Rev returns a revision for a read or a watch: of the present, the past or the future.
func (s *Source) Rev() int64 {
	now := s.cluster.census.rev
	return OneOf(s, now, now, max(now-int64(s.number), 1), s.cluster.firstRev, now+1, now+1e6, 1, math.MaxInt64)
}

// Session returns the name of a session: mostly one that the user has, and rarely that of another user.
func (s *Source) Session() string {
	own := s.cluster.ownSession
	return OneOf(s, own, own, own, own, own, s.NewSession(), s.NewSession(), s.cluster.otherSession)
}

// NewSession returns a name under which the user can begin a session.
func (s *Source) NewSession() string {
	return "s" + strconv.Itoa(s.Number()) + s.fill(s.length(store.MaxPath-64))
}

// WriteID returns the id of a write.
func (s *Source) WriteID() string { return fmt.Sprintf("%0*d", OneOf(s, 16, 64, 64, 65), s.Number()) }
