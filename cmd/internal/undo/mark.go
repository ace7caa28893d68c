package undo

import (
	"bytes"
	"context"
	"encoding/binary"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

// mark says that a write is one of many that a single command has made. It is the note of the
// write, so it needs no rights and no file of its own, and cannot outlive the write. By it, undo
// takes the whole command for the last change. The zero value is no mark.
type mark struct {
	begun int64 // the revision before the first write of the command

	isUndo bool  // the command was an undo, and no import
	goal   int64 // the revision that the undo brings back; 0: a state from outside of the cluster
	depth  int   // the number of names of the path that it was given
}

// A note is the prefix and begun. That of an undo continues with goal and depth. None may have 8
// bytes, which doozer-etcd takes for a lease.
const (
	notePrefix    = "\x00u"
	importNoteLen = len(notePrefix) + 8
	undoNoteLen   = importNoteLen + 8 + 1
)

func (m mark) note() []byte {
	if m.begun == 0 {
		return nil
	}
	note := binary.BigEndian.AppendUint64([]byte(notePrefix), uint64(m.begun))
	if m.isUndo {
		note = append(binary.BigEndian.AppendUint64(note, uint64(m.goal)), byte(m.depth))
	}
	return note
}

// markIn returns the mark in the fields of the change with revision rev. Any client can write any
// note, so one that makes no sense is none.
func markIn(fields []byte, rev int64) (m mark) {
	note := client.Note(fields)
	if !bytes.HasPrefix(note, []byte(notePrefix)) || len(note) != importNoteLen && len(note) != undoNoteLen {
		return mark{}
	}

	m.begun = int64(binary.BigEndian.Uint64(note[len(notePrefix):]))
	if m.isUndo = len(note) == undoNoteLen; m.isUndo {
		m.goal, m.depth = int64(binary.BigEndian.Uint64(note[importNoteLen:])), int(note[undoNoteLen-1])
	}
	if m.begun <= 0 || m.begun >= rev || m.goal < 0 || m.goal > m.begun {
		return mark{}
	}
	return m
}

// ImportNote returns the note for each write of an import that begins now, so that undo takes them
// back together. It is nil if the cluster keeps no notes, as while it is upgraded.
func ImportNote(ctx context.Context, c *client.Client) ([]byte, error) {
	format, err := readFormat(ctx, c)
	if err != nil || format == 0 {
		return nil, err
	}
	begun, err := c.Rev(ctx)
	return mark{begun: begun}.note(), err
}

// readFormat returns the format of mutations that the cluster can use.
func readFormat(ctx context.Context, c *client.Client) (int, error) {
	text, _, err := c.Get(ctx, ctl.Format)
	format, _ := ctl.FormatNumbers(string(text))
	return format, err
}
