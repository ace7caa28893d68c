package client

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

// mirrorCase is what a node sends to a mirror, and what its readers see.
type mirrorCase struct {
	Name  string
	Steps []mirrorStep
}

// mirrorStep is one answer with all files, some changes of one revision, or the end of a watch.
type mirrorStep struct {
	Rev         int64
	Files       map[string]caseFile
	Changes     map[string]*string // the new value; nil: it is deleted
	Partial     bool               // the revision has more changes
	End         string
	Differences map[string][2]*string // the values before and after; none: there is nothing new yet
	Error       string                // why the mirror has no files
}

type caseFile struct {
	value string
	rev   int64
}

func (f *caseFile) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &[]any{&f.value, &f.rev}) }

// Mirrors do the same in all languages. Here the node stays the same one: TestMirrorTooLate loses
// connections.
func TestMirrorCases(t *testing.T) {
	b, err := os.ReadFile("testdata/cases.json")
	assert.Equal(t, nil, err)
	var cases struct{ Mirrors []mirrorCase }
	assert.Equal(t, nil, json.Unmarshal(b, &cases))
	played := 0
	for _, c := range cases.Mirrors {
		if !slices.ContainsFunc(c.Steps, func(s mirrorStep) bool { return s.End == "LOST" || s.End == "BEHIND" }) {
			t.Run(c.Name, c.play)
			played++
		}
	}
	assert.T(t, played > 0)
}

func (c *mirrorCase) play(t *testing.T) {
	client, node := pipeClient(t)
	first := make(chan *proto.Request, 1)
	go func() { first <- c.Steps[0].send(node, nil) }()
	m := startMirror(t, client, "/m/*")
	watch := <-first
	next, stop := iter.Pull2(m.Changes(shortContext(t)))
	defer stop()

	change, err, _ := next() // all files
	assert.Equal(t, nil, err)
	for _, step := range c.Steps[1:] {
		watch = step.send(node, watch)
		if step.Differences == nil && step.Error == "" {
			continue
		}
		old := change.View
		if step.Error != "" {
			assert.Equal(t, "Denied", step.Error)
			expectForbidden(t, m, old)
			return
		}
		change, err, _ = next()
		assert.Equal(t, nil, err)
		assert.Equal(t, step.Rev, change.View.Rev())
		got := make(map[string][2]*string)
		for _, ev := range change.Events {
			got[ev.Path] = [2]*string{valueIn(old, ev.Path), valueIn(change.View, ev.Path)}
		}
		assert.Equal(t, step.Differences, got)
	}
}

// expectForbidden checks that the view after old is forbidden, and that a loop does not get it.
func expectForbidden(t *testing.T, m *Mirror, old *View) {
	view, err := m.Next(shortContext(t), old.Rev())
	assert.T(t, err == nil && view.Len() == 0, err)
	assert.T(t, errors.Is(view.Forbidden(), ErrPermission) && errors.Is(m.Problem(), ErrPermission))

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for change, err := range m.Changes(ended) {
		assert.Equal(t, context.Canceled, err, change)
	}
}

func valueIn(v *View, path string) *string {
	f, ok := v.Get(path)
	if !ok {
		return nil
	}
	return ptr(string(f.Value))
}

// send plays the node, and returns the client's present watch. watch is nil at the mirror's start.
func (s *mirrorStep) send(node *fakeNode, watch *proto.Request) *proto.Request {
	switch {
	case s.End == "TOO_LATE":
		node.send(refusalOf(watch, proto.Response_TOO_LATE, ""))
	case s.End == "DENIED":
		node.send(refusalOf(watch, proto.Response_OTHER, "permission denied"))
		r := answerTo(node.expect(proto.Request_REV), 3)
		r.Rev = new(int64(100))
		node.send(r)
		node.send(refusalOf(node.expect(proto.Request_WALK), proto.Response_OTHER, "permission denied"))
		node.send(answerTo(node.expect(proto.Request_GET), 3)) // the login is valid
	case s.Changes != nil:
		paths := slices.Sorted(maps.Keys(s.Changes))
		for i, path := range paths {
			flags, value := int32(9), ""
			if new := s.Changes[path]; new != nil {
				flags, value = 5, *new
			}
			if s.Partial || i+1 < len(paths) {
				flags |= 16
			}
			node.send(eventFor(watch, flags, path, value, s.Rev))
		}
	default:
		serveRev(node, s.Rev)
		isStart := watch == nil
		if isStart {
			watch = node.expect(proto.Request_WATCH)
		}
		walk := node.expect(proto.Request_WALK)
		for _, path := range slices.Sorted(maps.Keys(s.Files)) {
			node.send(eventFor(walk, 5, path, s.Files[path].value, s.Files[path].rev))
		}
		node.send(answerTo(walk, 2))
		if !isStart {
			watch = node.expect(proto.Request_WATCH)
		}
		if watch.GetRev() != s.Rev+1 {
			node.t.Errorf("the watch begins at %d after a read at %d", watch.GetRev(), s.Rev)
		}
	}
	return watch
}
