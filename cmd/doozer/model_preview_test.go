//go:build !race

package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/bmizerany/assert"
)

// This file compares a command with what it has printed before and after its writes.

// shownPlan is the result of a dry run.
type shownPlan struct {
	runResult
	changes fileStates
}

var (
	diffHeader   = regexp.MustCompile(`^\+\+\+ (\S+), (missing|new|revision \d+)(?:, with a lifetime of (\S+))?`)
	failureNote  = regexp.MustCompile(`would fail`)
	takeBackLine = regexp.MustCompile(`(?m)^doozer: to take this back: doozer undo -change (\d+) (.+)$`)
)

// announcesFailure reports whether the dry run says that its command will fail.
func (p shownPlan) announcesFailure() bool { return p.status != 0 || failureNote.MatchString(p.stderr) }

// preview runs a line with -dry-run, and parses its diff.
func (m *commandModel) preview(line commandLine) shownPlan {
	p := shownPlan{m.run(line.with("-dry-run"), faults{}), make(fileStates)}
	m.require(len(m.newWrites()) == 0, previewRule, "the dry run has written")

	tree, file := m.log.tree(), ""
	for text := range strings.Lines(p.stdout) {
		state, old := p.changes[file], 0
		switch header := diffHeader.FindStringSubmatch(text); {
		case header != nil:
			file, state = header[1], fileState{}
			if header[2] != "missing" { // without further lines, the value stays
				state = fileState{size: tree[file].size, session: strings.HasSuffix(file, sessionName)}
			}
			if header[3] != "" {
				var err error
				state.ttl, err = time.ParseDuration(header[3])
				assert.Equal(m.t, nil, err)
			}
		case strings.HasPrefix(text, "+v"):
			state.size = strings.Count(text, "v")
		case strings.HasPrefix(text, "binary: "):
			_, err := fmt.Sscanf(text, "binary: %d bytes, then %d", &old, &state.size)
			assert.Equal(m.t, nil, err)
		default:
			continue
		}
		p.changes[file] = state
	}
	maps.DeleteFunc(p.changes, func(file string, state fileState) bool { return state == tree[file] })
	m.note("    shows %v", p.changes)
	return p
}

// checkAgainstPreview checks a run that has directly followed its preview.
func (m *commandModel) checkAgainstPreview(p shownPlan, r runResult, before, writes writeLog) {
	written := writes.changes()
	if r.wasOvertaken { // a command with -f may then write more, but an undo may not
		for _, w := range writes.filter(func(w *fileWrite) bool { return w.undo != nil }) {
			m.require(w.before == before.tree()[w.path], previewRule, "it has replaced %v at %s unseen", w.before, w.path)
		}
		return
	}
	m.require(written.isPartOf(p.changes), previewRule, "it showed %v, and wrote %v", p.changes, written)
	switch {
	case r.status == 0:
		m.require(maps.Equal(written, p.changes), previewRule, "it showed %v, and wrote only %v", p.changes, written)
		m.require(!p.announcesFailure(), previewRule, "it announced a failure, and succeeded")
	case r.fault == "" || r.fault == byLostAnswer:
		m.require(p.announcesFailure(), previewRule, "it announced no failure, and has status %d", r.status)
	}
}

// noteEnd notes whether a run has written the last transaction of its command, and reports whether it
// is unfinished. After an intruder's change, only the record says which transaction was the last.
func (m *commandModel) noteEnd(p shownPlan, r runResult, writes writeLog) (unfinished bool) {
	if len(writes) == 0 {
		return false
	}
	ends := maps.Equal(writes.changes(), p.changes)
	if last := writes.last(); last.hasTag && (r.wasOvertaken || r.status != 0 && writes.last().before == last.after) {
		ends = m.saysItEnds(last.rev)
	}
	if ends {
		writes.endCommand()
	}
	return !ends
}

// checkContinued checks that a run has marked its writes, and has said so exactly if it continues a command.
func (m *commandModel) checkContinued(r runResult, before, writes writeLog) {
	for _, w := range writes {
		m.require(w.hasTag || r.metOldNode, commandRule, "revision %d has no mark", w.rev)
	}
	if len(writes) > 0 {
		continues := slices.ContainsFunc(before, func(w *fileWrite) bool { return w.by == writes[0].by })
		m.require(continues == strings.Contains(r.stderr, "this continues the"), commandRule, "it continues one: %t", continues)
	}
}

// checkPrintedLine checks that a run has printed the line that takes back all of its command.
func (m *commandModel) checkPrintedLine(r runResult, writes writeLog) {
	match := takeBackLine.FindStringSubmatch(r.stderr)
	if match == nil {
		needsLine := slices.ContainsFunc(writes, (*fileWrite).hasEffect) && (r.fault != byOutage || r.wasAnswered)
		m.require(!needsLine, undoRule, "the command has written, and printed no line for undo")
		return
	}
	m.require(len(writes) > 0, undoRule, "the command has not written, and printed a line for undo")

	rev, err := strconv.ParseInt(match[1], 10, 64)
	assert.Equal(m.t, nil, err)
	cmd, paths := writes[0].by, strings.Fields(match[2])
	named := m.log.upTo(rev).last()
	m.require(named != nil && named.rev == rev && named.by == cmd, undoRule, "revision %d is not of this command", rev)
	for _, w := range m.log {
		m.require(w.by != cmd || isAtOrBelow(w.path, paths...), undoRule, "the printed line leaves out %s", w.path)
	}
	m.printed = append(m.printed, undoRequest{user: cmd.user, paths: paths, change: rev})
}
