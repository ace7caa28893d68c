//go:build !race

package main

import (
	"fmt"
	"os"
	"os/signal"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/seeded"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// The rules of TestCommandModel. A failure begins with one of them.
const (
	previewRule = "a command does what its preview showed"
	commandRule = "two runs are one command only if the record says so"
	lastRule    = "an undo of a path takes the last command there"
	undoRule    = "an undo takes back its command, and no other"
	moveRule    = "no undo takes back half of a move"
)

// Two users run random commands, in the shell and by the routes of the web UI. The model observes
// the tree before and after each revision, and which command has made it. It uses no code of package
// undo. The files model_*_test.go have its parts.
func TestCommandModel(t *testing.T) {
	// The first use of signals starts goroutines that never end. They must not belong to a bubble.
	unused := make(chan os.Signal, 1)
	signal.Notify(unused, os.Interrupt)
	signal.Stop(unused)

	seeds := uint64(12)
	if testing.Short() {
		seeds = 3
	}
	modeltest.Run(t, seeds, func(t *testing.T, seed uint64) {
		// Virtual time begins in 2000, and changes before 2026 have no time.
		const toPresent = 27 * 365 * 24 * time.Hour
		virtual.RunWithin(t, toPresent+100*time.Hour, func(t *testing.T) {
			time.Sleep(toPresent)
			newCommandModel(t, seed).runSteps(60)
		})
	})
}

// commandModel is one run of the test.
type commandModel struct {
	*modelNode
	rand seeded.Rand

	// Each run has its own mixture. The shares are in percent.
	dirs, names        []string
	largeShare         int
	ttlShare, bobShare int
	equalShare         int // of the values that other files have too
	oldShare           int // of the commands that meet a node which drops tags

	values  int           // so far
	printed []undoRequest // the lines that commands have printed to take them back
}

// sessionName is the name of the files of a session. No other file has it.
const sessionName = "owned"

func newCommandModel(t *testing.T, seed uint64) *commandModel {
	m := &commandModel{modelNode: startModelNode(t), rand: seeded.New(seed)}
	m.dirs = []string{"/a", "/b", "/c", "/ro", "/hid"}[:2+m.rand.IntN(4)]
	m.names = []string{"x", "x.b", "z", "sub/w", "fixed", "key"}[:3+m.rand.IntN(4)]
	m.largeShare, m.ttlShare, m.bobShare = oneOf(m, 0, 0, 90), oneOf(m, 0, 15, 40), oneOf(m, 20, 50)
	m.equalShare, m.oldShare = oneOf(m, 0, 0, 70), oneOf(m, 0, 0, 30)
	return m
}

func oneOf[T any](m *commandModel, choices ...T) T { return choices[m.rand.IntN(len(choices))] }

func (m *commandModel) chance(percent int) bool { return m.rand.IntN(100) < percent }

func (m *commandModel) anyDir() string { return oneOf(m, m.dirs...) }

func (m *commandModel) anyFileIn(dir string) string { return dir + "/" + oneOf(m, m.names...) }

// anyState returns a state, mostly with a new value.
func (m *commandModel) anyState() fileState {
	m.values++
	s := fileState{size: 2 + m.values}
	if m.chance(m.equalShare) {
		s.size = oneOf(m, 1, 2)
	}
	if m.chance(m.largeShare) {
		s.size += largeSize
	}
	if m.chance(m.ttlShare) {
		s.ttl = oneOf(m, 2*time.Minute, 3*time.Minute, 20*time.Minute)
	}
	return s
}

// anyFaults returns what happens to a run that writes at some paths.
func (m *commandModel) anyFaults(paths ...string) (f faults) {
	if m.chance(40) {
		f.kind, f.after = oneOf(m, bySignal, bySignal, byLostAnswer, byOutage), oneOf(m, 1, 1, 1, 2)
	}
	if m.chance(m.oldShare) {
		f.isOld = oneOf(m, func(int) bool { return true }, func(n int) bool { return n > 0 }, func(n int) bool { return n == 0 })
	}
	if !m.chance(25) {
		return f
	}

	file := m.anyFileAt(oneOf(m, paths...))
	f.intruder = &intruder{before: oneOf(m, 0, 0, 1), path: file, size: m.anyState().size}
	if m.chance(30) {
		f.intruder.path = topDirOf(file) + "/" + sessionName
	} else if present := m.log.tree()[file]; present.exists() && m.chance(50) {
		f.intruder.size = present.size
	}
	return f
}

// anyFileAt returns a file at or below a path.
func (m *commandModel) anyFileAt(root string) string {
	switch {
	case root == "/":
		return m.anyFileIn(m.anyDir())
	case root == topDirOf(root):
		return m.anyFileIn(root)
	}
	return root
}

// require ends the test unless a rule holds, and prints all commands and writes.
func (m *commandModel) require(holds bool, rule, format string, args ...any) {
	m.t.Helper()
	if !holds {
		m.t.Fatalf("%s\nbroken rule: %s: %s", strings.Join(m.trace, "\n"), rule, fmt.Sprintf(format, args...))
	}
}

func (m *commandModel) runSteps(steps int) {
	var actions []func(modelUser)
	add := func(weight int, action func(modelUser)) {
		for range weight {
			actions = append(actions, action)
		}
	}
	add(4, func(user modelUser) { m.writeOneFile(user, m.anyFileIn(m.anyDir())) })
	add(1, func(modelUser) { m.writeSessionFile() })
	add(1, func(modelUser) { m.passTime(m.rand.Duration(4 * time.Minute)) })
	add(1, m.deleteDir)
	add(4, m.importFiles)
	add(3, m.copyFiles)
	add(3, m.moveFiles)
	add(2, m.transferInPage)
	add(8, m.undoInShell)
	add(1, m.undoInTurn)
	add(2, m.undoAfterExpiry)
	add(3, m.undoInPage)

	m.importFiles(ann)
	for range steps {
		user := ann
		if m.chance(m.bobShare) {
			user = bob
		}
		oneOf(m, actions...)(user)
	}
}

// writeOneFile sets a file, writes its value again, or deletes it.
func (m *commandModel) writeOneFile(user modelUser, file string) {
	m.passTime(time.Second)
	state, present := m.anyState(), m.log.tree()[file]
	if present.exists() && m.chance(30) {
		state.size = present.size
	} else if present.exists() && m.chance(30) {
		state = fileState{}
	}
	m.setFile(user, file, state)
}

// setFile runs put or rm.
func (m *commandModel) setFile(user modelUser, file string, state fileState) {
	line := commandLine{user, []string{"put", file, "-"}, valueOfSize(state.size)}
	if state.ttl > 0 {
		line = line.with("-ttl", state.ttl.String())
	} else if !state.exists() {
		line.args = []string{"rm", file}
	} else if m.log.tree()[file].ttl > 0 {
		line = line.with("-persistent")
	}

	r := m.run(line, faults{})
	m.record(&modelCommand{user: user})
	assert.Equal(m.t, user.mayWrite(file), r.status == 0, line.args, r.stderr)
}

func (m *commandModel) writeSessionFile() {
	m.passTime(time.Second)
	m.values++
	_, err := m.session.Set(m.t.Context(), m.anyDir()+"/"+sessionName, client.Clobber, valueOfSize(m.values))
	assert.Equal(m.t, nil, err)
	m.note("a session writes")
	m.record(new(modelCommand))
}

// disturb lets a user, mostly the other one, write near the paths of a command, or lets files expire.
func (m *commandModel) disturb(user modelUser, paths ...string) {
	for m.chance(45) {
		if m.chance(20) {
			m.passTime(oneOf(m, time.Minute, 4*time.Minute))
		} else {
			m.writeOneFile(oneOf(m, user.other(), user.other(), user.other(), user), m.anyFileAt(oneOf(m, paths...)))
		}
	}
}

// repeat calls run, which reports whether its command is unfinished. Most users then repeat it, and
// some repeat a finished one.
func (m *commandModel) repeat(user modelUser, paths []string, run func() (unfinished bool)) {
	for run() && m.chance(75) || m.chance(12) {
		m.disturb(user, paths...)
	}
}

func (m *commandModel) deleteDir(user modelUser) {
	m.passTime(time.Second)
	r := m.run(commandLine{user: user, args: []string{"deldir", "-f", m.anyDir()}}, faults{})
	writes := m.record(&modelCommand{user: user})
	writes.endCommand()
	m.checkPrintedLine(r, writes)
}
