package undo

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// Kind is the kind of a command. Tags contain it, so never use a value again for something else.
type Kind byte

// The kinds of commands. Other writes have kind 0.
const (
	Import Kind = 'i'
	Copy   Kind = 'c'
	Move   Kind = 'm'
	DelDir Kind = 'd'
	Undo   Kind = 'u'
)

// String returns the subcommand of doozer, or "" for an unknown kind.
func (k Kind) String() string {
	return map[Kind]string{Import: "import", Copy: "cp", Move: "mv", DelDir: "deldir", Undo: "undo"}[k]
}

// Mark says to which command a write belongs. It is kept with the write, so it needs no permissions and
// no file of its own, and cannot outlive the write. The zero value is no mark.
//
// A mark is stored in two fields of the write's metadata. The note has Begun, in a form of fixed length.
// The tag has the rest. A change lacks the tag if it was stored at format 0, or by a release up to 1.6.0.
type Mark struct {
	Kind Kind
	// Begun is the revision before the command's first write. It is 0 in a new mark until Resume or
	// ForPart sets it, and in a mark that was parsed from the tag of a command with a single
	// transaction.
	Begun int64

	// The following fields are stored in the tag, a field of the write's metadata, if hasTag is true.
	hasTag bool
	id     uint32 // a hash of the kind and the arguments, so a rerun has the same id
	isLast bool   // the transaction completes the command
	isOnly bool   // the command has no other transaction; set only when writing
	undoes int64  // a revision of the command that this undo reverts, or 0
	moves  targets
	roots  rootDepths
	// files is the number of files outside /ctl that the transaction changes. It is set only for an undo
	// that moves values back.
	files int

	// goal is the revision whose state an undo with -at or -r restores. It is stored in the note of each
	// write, so that an interrupted undo can be continued. It is 0 in the last transaction and for a
	// glob.
	goal  int64
	named []string // the path arguments of an undo; set only when writing
	// depth is the number of components in the undo's path argument that covers this file, or 0 for a
	// glob. It is set only in a mark that was read from a note.
	depth int
}

// targets says which files of a transaction can be the targets of a move: all written files, or only new
// ones. The zero value means that nothing has moved.
type targets byte

const (
	toWrittenFiles targets = 1 + iota
	toNewFiles
)

// NewMark returns the mark of a command that is one transaction. A command repeats an earlier one
// if both have the same kind and arguments.
func NewMark(kind Kind, arguments ...any) Mark {
	id := crc32.ChecksumIEEE(fmt.Appendln([]byte{byte(kind)}, arguments...))
	return Mark{Kind: kind, hasTag: true, isLast: true, id: id}
}

// ForPart returns the mark for one transaction of a run that began after revision begun. If the run
// continues an interrupted command, the mark keeps that command's Begun.
func (m Mark) ForPart(begun int64, isFirst, isLast bool) Mark {
	if m.Kind == 0 {
		return m
	}
	m.isLast = isLast
	if isLast {
		m.goal = 0
	}
	if m.Begun == 0 {
		m.Begun, m.isOnly = begun, isFirst && isLast
	}
	return m
}

// ForChanges completes the mark of an undo for the changes of one transaction. The result says whether
// the changes move values back. If all of them lie within the two roots of one move, it also records
// these roots.
func (m Mark) ForChanges(part []Change) Mark {
	if m.Kind != Undo {
		return m
	}
	var paths []string
	var roots []moveRoots // the roots of each value that moves back
	for i := range part {
		for c := &part[i]; c != nil && !ctl.Contains(c.Path); c = c.MovesFrom {
			paths = append(paths, c.Path)
			if c.MovesFrom == nil || !c.MovesFrom.Is.Exists() {
				continue
			}
			m.moves = cmp.Or(m.moves, toNewFiles)
			if c.Is.Exists() {
				m.moves = toWrittenFiles
			}
			var pairRoots moveRoots
			if c.MovesFrom.roots != nil {
				pairRoots = *c.MovesFrom.roots
			}
			roots = append(roots, pairRoots)
		}
	}
	roots = slices.Compact(roots)
	if len(roots) > 0 {
		m.files = len(paths)
	}
	isOutside := func(path string) bool { return Contains(roots[0].from, path) == Contains(roots[0].to, path) }
	if len(roots) == 1 && !slices.ContainsFunc(paths, isOutside) {
		m.roots = roots[0].depths()
	}
	return m
}

// saysMoreFollows reports whether the mark records that its command has a further transaction.
func (m Mark) saysMoreFollows() bool {
	return m.Begun > 0 && (m.hasTag && !m.isLast || m.goal > 0)
}

// isRunOf reports whether two marks are of commands with the same kind and arguments.
func (m Mark) isRunOf(other Mark) bool {
	return other.hasTag && m.Kind == other.Kind && m.id == other.id
}

// A mark's note, a field of the write's metadata, consists of notePrefix and Mark.Begun. An undo's note
// continues with Mark.goal and Mark.depth, and a move's note with one byte. No note may be 8 bytes long,
// because doozer-etcd would read it as a lease.
const (
	notePrefix    = "\x00u"
	importNoteLen = len(notePrefix) + 8
	moveNoteLen   = importNoteLen + 1
	undoNoteLen   = importNoteLen + 8 + 1
)

// Note returns the note for the write of a file with this mark, or nil. Even a move in a single
// transaction gets a note, so that it is recognized where the tag is dropped.
func (m Mark) Note(path string) []byte {
	if m.Begun == 0 || (m.isOnly && m.Kind != Move) {
		return nil
	}

	note := binary.BigEndian.AppendUint64(append(make([]byte, 0, undoNoteLen), notePrefix...), uint64(m.Begun))
	switch m.Kind {
	case Undo:
		goal, depth := int64(0), 0
		if i := slices.IndexFunc(m.named, func(root string) bool { return Contains(root, path) }); i >= 0 {
			goal, depth = m.goal, depthOf(m.named[i])
		}
		note = append(binary.BigEndian.AppendUint64(note, uint64(goal)), byte(depth))
	case Move:
		note = append(note, 'm')
	}
	return note
}

// A tag is the kind, a byte of flags, id in 4 bytes, and three varints: undoes, files, and one that only
// stored tags of release 1.7.0 use. The depths of two roots can follow in a byte each. Later releases
// may append more.
const (
	tagHeadLen = 6

	flagLast    = 1 << 0
	flagInPart  = 1 << 1 // the command has several transactions, and the write's note has Mark.Begun
	movesShift  = 2
	movesMask   = 3
	flagToFirst = 1 << 5 // bit 4 is reserved, because stored tags of release 1.7.0 use it
)

// Tag returns the tag for a transaction with this mark, or nil.
func (m Mark) Tag() []byte {
	if !m.hasTag {
		return nil
	}
	flags := byte(m.moves) << movesShift
	if m.isLast {
		flags |= flagLast
	}
	if m.Begun > 0 && !m.isOnly {
		flags |= flagInPart
	}
	if m.roots.isToFirst {
		flags |= flagToFirst
	}

	tag := binary.BigEndian.AppendUint32(append(make([]byte, 0, origin.MaxTag), byte(m.Kind), flags), m.id)
	for _, n := range []int64{m.undoes, int64(m.files), 0} {
		tag = binary.AppendUvarint(tag, uint64(n))
	}
	if m.roots.last > 0 {
		tag = append(tag, byte(m.roots.first), byte(m.roots.last))
	}
	return tag
}

// MarkIn returns the mark in the fields of the change with revision rev. Any client can write any note
// or tag, so an invalid note or tag is ignored.
func MarkIn(fields []byte, rev int64) Mark {
	m, tag := parseNote(origin.Note(fields), rev), origin.Tag(fields)
	if len(tag) <= tagHeadLen || !slices.Contains([]Kind{Import, Copy, Move, DelDir, Undo}, Kind(tag[0])) {
		return m
	}
	var numbers [3]uint64
	rest := tag[tagHeadLen:]
	for i := range numbers {
		number, n := binary.Uvarint(rest)
		if n <= 0 {
			return m
		}
		numbers[i], rest = number, rest[n:]
	}
	if numbers[0] >= uint64(rev) || numbers[1] > store.MaxSteps {
		return m
	}

	flags := tag[1]
	m.Kind, m.hasTag, m.id = Kind(tag[0]), true, binary.BigEndian.Uint32(tag[2:])
	m.undoes, m.files = int64(numbers[0]), int(numbers[1])
	m.isLast, m.moves = flags&flagLast != 0, targets(flags>>movesShift&movesMask)
	if len(rest) >= 2 {
		m.roots = rootDepths{int(rest[0]), int(rest[1]), flags&flagToFirst != 0}
	}
	if flags&flagInPart == 0 {
		m.Begun = 0
	}
	return m
}

// parseNote returns the mark that a note alone describes. A note does not distinguish a copy from an
// import, so both get the kind Import.
func parseNote(note []byte, rev int64) (m Mark) {
	switch len(note) {
	case importNoteLen:
		m.Kind = Import
	case moveNoteLen:
		m.Kind, m.moves = Move, toWrittenFiles
	case undoNoteLen:
		m.Kind = Undo
		m.goal, m.depth = int64(binary.BigEndian.Uint64(note[importNoteLen:])), int(note[undoNoteLen-1])
	default:
		return Mark{}
	}

	m.Begun = int64(binary.BigEndian.Uint64(note[len(notePrefix):]))
	if !bytes.HasPrefix(note, []byte(notePrefix)) || m.Begun <= 0 || m.Begun >= rev || m.goal < 0 || m.goal > m.Begun {
		return Mark{}
	}
	return m
}

// Command identifies the changes that are undone together: all transactions of one import, cp, mv or
// undo, including the reruns that have continued it, or else a single revision.
type Command struct {
	Mark
	Rev    int64 // the revision of one of the command's transactions
	Author string
}

// CommandOf returns the command that has made a change, given the change's fields and revision.
func CommandOf(fields []byte, rev int64) Command {
	return Command{MarkIn(fields, rev), rev, origin.Of(fields).Author}
}

// Is reports whether two changes belong to one command. Any client can write a mark, so equal marks
// count only if the same user has written them. A rerun may come from another address.
func (c Command) Is(other Command) bool {
	switch {
	case c.Rev == other.Rev:
		return true
	case c.Begun == 0 || c.Begun != other.Begun:
		return false
	case c.hasTag && other.hasTag:
		return c.id == other.id && c.user() == other.user()
	case c.Author == "" || other.Author == "": // a write at format 0 has no author, and its note raises the format
		return true
	}
	return origin.UserOrAddr(c.Author) == origin.UserOrAddr(other.Author)
}

// hasUnmarked reports whether a change belongs to a command although it has no mark. In history that
// release 1.0.0 has stored, deletions have no notes. Such a change counts if it has the command's author,
// and lies within the command's revisions.
func (c Command) hasUnmarked(ev Event) bool {
	if c.Begun == 0 || ev.Rev <= c.Begun || ev.Rev >= c.Rev {
		return false
	}
	mayLackNote := ev.Del && c.Kind == Undo && !c.hasTag && origin.Note(ev.Fields) == nil
	return mayLackNote && origin.Of(ev.Fields).Author == c.Author
}

// Key returns a text that is the same for all changes of a command that has several transactions. The
// exception is a transaction without a tag: it lacks the command's id, so the key differs.
func (c Command) Key() string {
	if !c.hasTag {
		return fmt.Sprintf("%d//%s", c.Begun, origin.UserOrAddr(c.Author))
	}
	return fmt.Sprintf("%d/%08x/%s", c.Begun, c.id, c.user())
}

// user returns the name of the author, or "" for a client without a user.
func (c Command) user() string {
	name, _ := origin.Origin{Author: c.Author}.Client()
	return name
}
