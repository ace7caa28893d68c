//go:build !race

package main

import (
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/bmizerany/assert"
)

// This file has the imports, copies and moves of the model test.

// copyJob is an import, a copy or a move.
type copyJob struct {
	line     commandLine
	from, to string     // from is "" for an import
	source   fileStates // of an import, by the paths in the target
	since    int64      // of -unchanged-since, and of the source; 0: no guard
	excluded string     // the name of a file or directory, for -exclude; "": none
}

// isExcluded reports whether a file of the target has the excluded name, or lies below it.
func (j *copyJob) isExcluded(file string) bool {
	return j.excluded != "" && strings.Contains(strings.TrimPrefix(file, j.to)+"/", "/"+j.excluded+"/")
}

// mayExclude sometimes adds -exclude to a job for a directory. The source keeps a file, since -delete
// refuses an empty one.
func (m *commandModel) mayExclude(j *copyJob) {
	if !m.chance(30) {
		return
	}
	j.excluded = oneOf(m, "x", "z", "sub", "w")
	for _, state := range j.wanted(m.log) {
		if state.exists() {
			j.line = j.line.with("-exclude", j.excluded)
			return
		}
	}
	j.excluded = ""
}

func (j *copyJob) has(word string) bool { return slices.Contains(j.line.args, word) }

// key is the same for a repetition.
func (j *copyJob) key() string {
	source := maps.Clone(j.source)
	maps.DeleteFunc(source, func(file string, _ fileState) bool { return j.isExcluded(file) })
	return fmt.Sprintln(j.line.args[0], j.from, j.to, source)
}

// wanted returns the state that the job gives each file after the writes of a log, if it succeeds.
// It leaves out the files of sessions.
func (j *copyJob) wanted(log writeLog) fileStates {
	want, present := make(fileStates), log.tree()
	counts := func(file string, s fileState, root string) bool {
		return s.exists() && !s.session && isAtOrBelow(file, root) && j.line.user.mayRead(file)
	}
	for file, state := range present {
		if j.has("-delete") && counts(file, state, j.to) {
			want[file] = fileState{}
		}
	}

	maps.Copy(want, j.source)
	if j.since > 0 {
		log = log.upTo(j.since)
	}
	for file, state := range log.tree() {
		if j.from != "" && counts(file, state, j.from) {
			want[j.to+strings.TrimPrefix(file, j.from)] = state
			if j.has("mv") {
				want[file] = fileState{}
			}
		}
	}

	maps.DeleteFunc(want, func(file string, _ fileState) bool { return j.isExcluded(file) })
	for file, state := range want {
		if j.has("-n") && state.exists() && present[file].exists() {
			want[file] = present[file]
		}
	}
	return want
}

func (m *commandModel) importFiles(user modelUser) {
	j := &copyJob{to: m.anyDir(), source: make(fileStates)}
	present, sameShare := m.log.tree(), oneOf(m, 0, 25, 100)
	for len(j.source) == 0 {
		for _, name := range m.names {
			file := j.to + "/" + name
			if m.chance(25) || !user.mayWrite(file) && m.chance(80) {
				continue
			}
			state := m.anyState()
			if present[file].exists() && m.chance(sameShare) {
				state.size = present[file].size
			}
			if m.largeShare > 0 {
				state.ttl = 0 // only JSON lines have TTLs, and large ones are slow to parse
			}
			j.source[file] = state
		}
	}
	m.note("the source has %v", j.source)

	if m.largeShare == 0 {
		j.line = commandLine{user, []string{"import", "-", j.to}, j.sourceAsLines()}
	} else {
		j.line = commandLine{user: user, args: []string{"import", m.sourceAsFolder(j), j.to}}
	}
	if m.chance(40) {
		j.line = j.line.with("-delete", "-trust-lines")
	}
	m.mayExclude(j)
	m.runCopyJob(j)
}

func (j *copyJob) sourceAsLines() (lines []byte) {
	for _, file := range j.source.paths() {
		state := j.source[file]
		lines = fmt.Appendf(lines, `{"path":%q,`, strings.TrimPrefix(file, j.to))
		if state.ttl > 0 {
			lines = fmt.Appendf(lines, `"ttl":"%v",`, state.ttl)
		}
		lines = base64.StdEncoding.AppendEncode(append(lines, `"base64":"`...), valueOfSize(state.size))
		lines = append(lines, "\"}\n"...)
	}
	return lines
}

func (m *commandModel) sourceAsFolder(j *copyJob) string {
	folder := m.t.TempDir()
	for file, state := range j.source {
		name := filepath.Join(folder, strings.TrimPrefix(file, j.to))
		assert.Equal(m.t, nil, os.MkdirAll(filepath.Dir(name), 0o700))
		assert.Equal(m.t, nil, os.WriteFile(name, valueOfSize(state.size), 0o600))
	}
	return folder
}

// anyTransfer returns a copy or a move between two directories, or between two files.
func (m *commandModel) anyTransfer(user modelUser, verb string) *copyJob {
	j, tree := &copyJob{from: m.anyDir()}, m.log.tree()
	if files := slices.DeleteFunc(tree.paths(), func(f string) bool { return !tree[f].exists() }); len(files) > 0 {
		j.from = topDirOf(oneOf(m, files...))
	}
	for j.to = m.anyDir(); j.to == j.from; {
		j.to = m.anyDir()
	}
	if m.chance(25) {
		j.from, j.to = m.anyFileIn(j.from), m.anyFileIn(oneOf(m, j.from, j.from, j.to))
	}

	// A target with the value of its source, and perhaps another TTL, is where comparisons disagree.
	for _, file := range tree.paths() {
		if s := tree[file]; s.exists() && !s.session && isAtOrBelow(file, j.from) && m.chance(m.ttlShare/2) {
			m.passTime(time.Second)
			m.setFile(ann, j.to+strings.TrimPrefix(file, j.from), fileState{size: s.size, ttl: m.anyState().ttl})
		}
	}
	j.line = commandLine{user: user, args: []string{verb, j.from, j.to}}
	return j
}

func topDirOf(file string) string { return "/" + strings.Split(file, "/")[1] }

func (m *commandModel) copyFiles(user modelUser) {
	j := m.anyTransfer(user, "cp")
	if m.chance(50) && j.from == topDirOf(j.from) {
		j.line = j.line.with("-delete")
	}
	if j.from == topDirOf(j.from) {
		m.mayExclude(j)
	}
	m.runCopyJob(j)
}

// moveFiles moves files. Often the other user then takes an old path, and the move is undone.
func (m *commandModel) moveFiles(user modelUser) {
	j, printed := m.anyTransfer(user, "mv"), len(m.printed)
	m.runCopyJob(j)
	if len(m.printed) > printed && m.chance(30) {
		m.disturb(user, j.from)
		m.runUndo(m.printed[printed])
	}
}

// runCopyJob chooses how a job treats existing files, and runs it.
func (m *commandModel) runCopyJob(j *copyJob) {
	var approved fileStates // by the user, before others have written
	switch kind := m.rand.IntN(10); {
	case kind < 3 && !j.has("mv"):
		m.passTime(time.Second)
		j.since = m.node.Store.View().Rev()
		if j.from != "" {
			j.line = j.line.with("-r", fmt.Sprint(j.since))
		}
		j.line = j.line.with("-unchanged-since", fmt.Sprint(j.since))
		approved = m.preview(j.line).changes
		if m.chance(20) {
			m.runUndo(undoRequest{user: ann, paths: []string{j.to}})
		}
		m.disturb(j.line.user, j.to)
	case kind == 3 && !j.has("mv"):
		j.line = j.line.with("-n")
	case kind != 4:
		j.line = j.line.with("-f")
	}

	paths := slices.DeleteFunc([]string{j.from, j.to}, func(root string) bool { return root == "" })
	m.repeat(j.line.user, paths, func() bool {
		m.passTime(time.Second)
		before, began, p := m.log, m.rev, m.preview(j.line)
		deletes := !j.has("mv") && slices.Contains(slices.Collect(maps.Values(p.changes)), fileState{})
		cmd := m.log.commandFor(j.line.user, j.key(), deletes, j.written()...)
		r := m.run(j.line, m.anyFaults(j.written()...))
		writes := m.record(cmd)
		j.noteMoves(writes)
		if j.has("cp") && !j.has("-delete") && j.since == 0 && m.intrusion > began {
			r.wasOvertaken = r.wasOvertaken || path.Base(m.log.upTo(m.intrusion).last().path) == sessionName // it copies these too
		}

		m.checkContinued(r, before, writes)
		m.checkAgainstPreview(p, r, before, writes)
		if !r.wasOvertaken {
			m.checkCopied(j, before, r, writes)
		}
		if j.since > 0 && !r.wasOvertaken {
			m.checkGuard(j, before, approved, r, writes)
		}
		m.checkPrintedLine(r, writes)
		return m.noteEnd(p, r, writes)
	})
}

// noteMoves notes the source of each value that the job has moved.
func (j *copyJob) noteMoves(writes writeLog) {
	for _, w := range writes {
		if j.has("mv") && isAtOrBelow(w.path, j.to) {
			w.movedFrom = j.from + strings.TrimPrefix(w.path, j.to)
		}
	}
}

// checkCopied compares the writes of a run with its source, so that a preview and its command cannot
// agree on a wrong plan.
func (m *commandModel) checkCopied(j *copyJob, before writeLog, r runResult, writes writeLog) {
	want, tree := j.wanted(before), m.log.tree()
	written := writes.filter((*fileWrite).hasEffect).tree()
	m.require(written.isPartOf(want), previewRule, "the source asks for %v, and it wrote %v", want, written)
	if r.status != 0 {
		// A large import or copy that is no push stops at the first file that it may not write.
		hasStopped := r.fault != "" || r.status == statusReadOnly && !j.has("mv") && !j.has("-delete") && j.since == 0
		m.require(hasStopped || len(writes) == 0, previewRule, "it has failed after it wrote %v", written)
		return
	}

	for _, file := range want.paths() {
		mayKeepTTL := !j.has("-f") && j.since == 0 && want[file].ttl > 0 && tree[file].size == want[file].size
		m.require(tree[file] == want[file] || mayKeepTTL, previewRule, "%s is %v, not %v", file, tree[file], want[file])
	}
	if j.has("cp") && j.has("-f") && (j.has("-delete") || j.from != topDirOf(j.from)) {
		line := commandLine{user: j.line.user, args: []string{"diff", j.from, j.to}}
		if j.excluded != "" {
			line = line.with("-exclude", j.excluded)
		}
		diff := m.run(line, faults{})
		m.require(diff.status == 0 && diff.stdout == "", previewRule, "diff finds %q", diff.stdout)
	}
}

// checkGuard checks a run with -unchanged-since against the preview of that revision.
func (m *commandModel) checkGuard(j *copyJob, before writeLog, approved fileStates, r runResult, writes writeLog) {
	// An import may correct an import that an undo has taken back, or that other writes have all reversed.
	isReversed := func(c *modelCommand) bool {
		own := before.upTo(j.since).filter(func(w *fileWrite) bool {
			return w.by == c && w.hasEffect() && isAtOrBelow(w.path, j.to) && j.line.user.mayRead(w.path)
		})
		return !slices.ContainsFunc(own, func(w *fileWrite) bool {
			return own.of(w.path)[0].before != before.of(w.path).last().after
		})
	}
	isUndone := func(file string) bool {
		pushed := before.upTo(j.since).of(file).filter((*fileWrite).hasEffect).last()
		latest := before.of(file).filter((*fileWrite).hasEffect).last()
		return j.has("import") && pushed != nil && strings.HasPrefix(pushed.by.key, "import") &&
			(latest.undo != nil || isReversed(pushed.by))
	}
	written := writes.filter(func(w *fileWrite) bool { return !isUndone(w.path) }).changes()
	m.require(written.isPartOf(approved), previewRule, "the user approved %v, and it wrote %v", approved, written)

	then, present, want := before.upTo(j.since).tree(), before.tree(), j.wanted(before)
	changed := slices.DeleteFunc(want.paths(), func(file string) bool {
		return present[file] == want[file] || present[file] == then[file]
	})

	// An expiry is no write of another user, so the approved write of such a file may go ahead.
	mustRefuse := slices.ContainsFunc(changed, func(file string) bool {
		return before.of(file).last().by != nil && !isUndone(file)
	})
	m.require(!mustRefuse || r.status != 0 && len(writes) == 0, previewRule, "the guard missed %v", changed)
	if r.status != statusChanged || j.leavesDenial(want) && strings.Contains(r.stderr, "-expose") {
		return
	}
	m.require(len(changed) > 0, previewRule, "the guard refuses, and no file has changed")
	for _, file := range changed {
		m.require(strings.Contains(r.stderr, file), previewRule, "the guard does not name %s", file)
	}
}

// leavesDenial reports whether a copy takes a file that bob cannot read to a path that he can. It is then refused
// without -expose.
func (j *copyJob) leavesDenial(want fileStates) bool {
	return j.from != "" && slices.ContainsFunc(want.paths(), func(file string) bool {
		return want[file].exists() && bob.mayRead(file) && !bob.mayRead(j.from+strings.TrimPrefix(file, j.to))
	})
}

// written returns the paths at which the command writes.
func (j *copyJob) written() []string {
	if j.has("mv") {
		return []string{j.to, j.from}
	}
	return []string{j.to}
}
