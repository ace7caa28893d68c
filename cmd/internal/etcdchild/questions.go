package etcdchild

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/ha/doozer/proto"
)

// This file asks the child for the watches of its clients. They are not part of each Report, because few
// are ever looked at.

const (
	// MaxWatches is the most watches that a child lists for one question.
	MaxWatches = 100_000
	// watchesPerAnswer keeps an answer below maxReport, even if each glob is as long as a path can be.
	watchesPerAnswer = 500
)

var errManyWatches = fmt.Errorf("%s lists only %d of the watches of these paths", ProgramName, MaxWatches)

// Question asks the child for the watches that a change at or below one of the paths would reach.
type Question struct {
	ID    int64
	Paths []string
}

// Answer is a part of the answer to a Question.
type Answer struct {
	ID      int64
	Watches []*proto.Watcher
	IsLast  bool
	IsCut   bool // the child has more than MaxWatches such watches
}

// Input is the child's standard input.
type Input struct{ lines *json.Decoder }

// NewInput returns the reader of the settings, and of the questions that follow them.
func NewInput(stdin io.Reader) Input {
	lines := json.NewDecoder(stdin)
	lines.DisallowUnknownFields()
	return Input{lines}
}

// ReadSettings reads the settings, which come first.
func (in Input) ReadSettings() (s Settings, err error) {
	if err := in.lines.Decode(&s); err != nil {
		return s, fmt.Errorf("the settings from doozerd cannot be read (%w): %s", err, sameRelease)
	}
	return s, nil
}

// AnswerQuestions answers each question until the input ends. list returns the watches of some paths, and
// may stop after limit of them. A question that this release does not know gets no answer.
func (in Input) AnswerQuestions(list func(paths []string, limit int) []*proto.Watcher, send func(Report)) {
	for {
		var line json.RawMessage
		if in.lines.Decode(&line) != nil {
			return
		}
		var q Question
		if json.Unmarshal(line, &q) != nil || len(q.Paths) == 0 {
			continue
		}
		watches := list(q.Paths, MaxWatches+1)
		for part := range slices.Chunk(watches[:min(len(watches), MaxWatches)], watchesPerAnswer) {
			send(Report{Answer: &Answer{ID: q.ID, Watches: part}})
		}
		send(Report{Answer: &Answer{ID: q.ID, IsLast: true, IsCut: len(watches) > MaxWatches}})
	}
}

// Questions passes a node's questions to the child that is running, and collects the answers.
type Questions struct {
	unsent chan Question

	mu     sync.Mutex
	lastID int64
	open   map[int64]*openQuestion
}

// openQuestion is a question whose caller still waits.
type openQuestion struct {
	watches  []*proto.Watcher
	answered chan error // receives once, after the last part
}

// NewQuestions returns the value for Program.Questions.
func NewQuestions() *Questions {
	return &Questions{unsent: make(chan Question), open: make(map[int64]*openQuestion)}
}

// Watches returns the watches of the child's clients that a change at or below one of the paths would
// reach. It waits until ctx ends. With an error, the list is incomplete.
func (qs *Questions) Watches(ctx context.Context, paths []string) ([]*proto.Watcher, error) {
	open := &openQuestion{answered: make(chan error, 1)}
	qs.mu.Lock()
	qs.lastID++
	q := Question{qs.lastID, paths}
	qs.open[q.ID] = open
	qs.mu.Unlock()
	defer func() {
		qs.mu.Lock()
		defer qs.mu.Unlock()
		delete(qs.open, q.ID)
	}()

	for unsent := qs.unsent; ; unsent = nil {
		select {
		case unsent <- q:
		case err := <-open.answered:
			return open.watches, err
		case <-ctx.Done():
			return nil, errHung
		}
	}
}

// passOn writes the questions to a child until ctx ends, or a write fails. A nil Questions has none.
func (qs *Questions) passOn(ctx context.Context, stdin *json.Encoder) {
	for qs != nil {
		select {
		case q := <-qs.unsent:
			if stdin.Encode(q) != nil {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// noteAnswer adds a part to the answer of its question, unless the caller has stopped waiting.
func (qs *Questions) noteAnswer(a *Answer) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	open := qs.open[a.ID]
	if open == nil {
		return
	}
	open.watches = append(open.watches, a.Watches...)
	if !a.IsLast {
		return
	}
	delete(qs.open, a.ID)
	if a.IsCut {
		open.answered <- errManyWatches
	} else {
		open.answered <- nil
	}
}
