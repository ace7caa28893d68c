package undo

import (
	"bytes"
	"encoding/binary"

	"github.com/ha/doozer/internal/origin"
)

// Mark says that a write is one of many that a single command has made. It is the note of the
// write, so it needs no rights and no file of its own, and cannot outlive the write. By it, undo
// takes the whole command for the last change. The zero value is no mark.
type Mark struct {
	Begun  int64 // the revision before the first write of the command
	IsUndo bool  // the command was an undo, and no import
	isMove bool  // the command was a move, which deletes in each transaction

	// goal is the revision that the undo has yet to reach after this write. It is 0 in the last
	// transaction, and if the mark cannot describe the rest: for a glob, a Mistake, or a state from a
	// backup.
	goal  int64
	depth int // the number of names of the path that the command was given
}

// A note is the prefix and Begun. That of an undo continues with goal and depth, and that of a move
// with one byte. None may have 8 bytes, which doozer-etcd takes for a lease.
const (
	notePrefix    = "\x00u"
	importNoteLen = len(notePrefix) + 8
	moveNoteLen   = importNoteLen + 1
	undoNoteLen   = importNoteLen + 8 + 1
)

// Note returns the note for a write with this mark, or nil.
func (m Mark) Note() []byte {
	if m.Begun == 0 {
		return nil
	}
	note := binary.BigEndian.AppendUint64([]byte(notePrefix), uint64(m.Begun))
	if m.IsUndo {
		note = append(binary.BigEndian.AppendUint64(note, uint64(m.goal)), byte(m.depth))
	} else if m.isMove {
		note = append(note, 'm')
	}
	return note
}

// MarkIn returns the mark in the fields of the change with revision rev. Any client can write any
// note, so one that makes no sense is none.
func MarkIn(fields []byte, rev int64) Mark {
	note := origin.Note(fields)
	m := Mark{IsUndo: len(note) == undoNoteLen, isMove: len(note) == moveNoteLen}
	if !bytes.HasPrefix(note, []byte(notePrefix)) || len(note) != importNoteLen && !m.IsUndo && !m.isMove {
		return Mark{}
	}

	m.Begun = int64(binary.BigEndian.Uint64(note[len(notePrefix):]))
	if m.IsUndo {
		m.goal, m.depth = int64(binary.BigEndian.Uint64(note[importNoteLen:])), int(note[undoNoteLen-1])
	}
	if m.Begun <= 0 || m.Begun >= rev || m.goal < 0 || m.goal > m.Begun {
		return Mark{}
	}
	return m
}
