package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"
)

func TestFleetIsUpToDateWithItsLastProgram(t *testing.T) {
	tally, a, b := newFleetTally(2), -1, -1
	for _, step := range []struct {
		program *int
		text    string
		want    int
	}{{&a, "0", -1}, {&a, "0", -1}, {&a, "2", -1}, {&b, "1", 1}, {&b, "3", 2}} {
		assert.Equal(t, nil, tally.noteConfig(step.program, configFiles, step.text))
		assert.Equal(t, step.want, tally.nextReport().Version)
	}

	assert.T(t, errors.Is(tally.noteConfig(&a, configFiles, "1"), errWrong))
	assert.T(t, errors.Is(tally.noteConfig(&a, configFiles, ""), errWrong))
	assert.T(t, errors.Is(tally.noteConfig(&a, configFiles-1, "3"), errWrong))
}

func TestLastReport(t *testing.T) {
	for output, want := range map[string]int{
		"":                                      -1,
		`{"Version":1`:                          -1,
		"{\"Version\":1}\n":                     1,
		"{\"Version\":1}\n{\"Version\":2}\n{\"": 2,
	} {
		assert.Equal(t, want, lastReport(output).Version, output)
	}
}

// The node of this test has ended the session, says "too late" to the first watch, and refuses the
// second one for good.
func TestHTTPProgramCountsLosses(t *testing.T) {
	tally := newFleetTally(1)
	var watches atomic.Int32
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/sessions":
			io.WriteString(w, `{"session":"s","lease_ms":30}`)
		case "/v1/sessions/s":
			w.WriteHeader(http.StatusNotFound)
		case "/v1/walk":
			others := strings.Repeat(`,{"path":"/config/other"}`, configFiles-1)
			fmt.Fprintf(w, `{"rev":5,"files":[{"path":%q,"value":"0"}%s]}`, versionFile, others)
		case "/v1/files/programs/0":
			io.WriteString(w, `{"rev":4}`)
		case "/v1/watch":
			if r.FormValue("glob") != configGlob {
				return
			}
			if watches.Add(1) == 1 {
				w.WriteHeader(http.StatusGone)
				return
			}
			for tally.nextReport().Ended == 0 && pauseFor(r.Context(), reportPeriod/10) == nil {
			}
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer node.Close()

	err := runHTTPProgram(t.Context(), []string{node.Listener.Addr().String()}, "/programs/0", tally)
	assert.Equal(t, http.StatusForbidden, statusOf(err), err)
	r := tally.nextReport()
	assert.Equal(t, [3]int{0, 1, 1}, [3]int{r.Version, r.Rereads, r.Ended})
}
