package etcdchild

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// answerWith links questions to a child that has as many watches as the first path says, each with a glob.
func answerWith(t *testing.T, glob string) *Questions {
	p := Program{Questions: NewQuestions()}
	childIn, stdin := io.Pipe()
	reports, stdout := io.Pipe()
	t.Cleanup(func() { stdin.Close(); stdout.Close() })
	go p.Questions.passOn(t.Context(), json.NewEncoder(stdin))
	go p.readReports(reports, func(r Report) { t.Error("an answer has replaced the child's state:", r) })
	go NewInput(childIn).AnswerQuestions(func(paths []string, limit int) (list []*proto.Watcher) {
		n, _ := strconv.Atoi(paths[0])
		for range min(n, limit) {
			list = append(list, &proto.Watcher{Glob: glob})
		}
		return list
	}, func(r Report) { _ = r.Send(stdout) })
	return p.Questions
}

func TestLongAnswers(t *testing.T) {
	list, err := answerWith(t, strings.Repeat("a", store.MaxPath)).Watches(t.Context(), []string{"1200"})
	assert.Equal(t, nil, err)
	assert.Equal(t, 1200, len(list))

	list, err = answerWith(t, "").Watches(t.Context(), []string{strconv.Itoa(MaxWatches + 1)})
	assert.Equal(t, errManyWatches, err)
	assert.Equal(t, MaxWatches, len(list))
}

// Neither a missing child nor one that ignores questions, as that of an earlier release does, blocks the node.
func TestUnansweredQuestions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		qs := NewQuestions()
		ask := func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := qs.Watches(ctx, []string{"/etcd"})
			assert.Equal(t, errHung, err)
		}
		ask()
		go qs.passOn(t.Context(), json.NewEncoder(io.Discard))
		ask()
		qs.noteAnswer(&Answer{ID: 2, IsLast: true}) // it is late
		assert.Equal(t, 0, len(qs.open))
	})
}

// The first question can arrive in one read with the settings.
func TestQuestionsFollowSettings(t *testing.T) {
	in := NewInput(bytes.NewBufferString(`{"Listen":":1"}` + "\n" + `{"Later":1}` + "\n" + `{"ID":7,"Paths":["/"],"Later":1}` + "\n"))
	_, err := in.ReadSettings()
	assert.Equal(t, nil, err)
	var answers []Answer
	in.AnswerQuestions(func([]string, int) []*proto.Watcher { return nil }, func(r Report) { answers = append(answers, *r.Answer) })
	assert.Equal(t, []Answer{{ID: 7, IsLast: true}}, answers)
}
