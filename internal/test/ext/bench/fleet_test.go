package main

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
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

	assert.Equal(t, 1, tally.nextReport().countCurrent(3))
	assert.Equal(t, 0, tally.nextReport().countCurrent(4))

	assert.T(t, errors.Is(tally.noteConfig(&a, configFiles, "1"), errWrong))
	assert.T(t, errors.Is(tally.noteConfig(&a, configFiles, ""), errWrong))
	assert.T(t, errors.Is(tally.noteConfig(&a, configFiles-1, "3"), errWrong))
}

func TestHandshakesCountAcrossRestarts(t *testing.T) {
	page := clientsSeries + "_max 9\n" + clientsSeries + " 7\n"
	value, err := findSeries(page, clientsSeries)
	assert.T(t, value == 7 && err == nil, value, err)
	_, err = findSeries(page, completedSeries)
	assert.NotEqual(t, nil, err)

	seen, procs := make(counters), []*testcluster.Process{{}, {}}
	assert.Equal(t, 30.0, seen.advance(procs, []float64{10, 20}))
	procs[0] = new(testcluster.Process)
	assert.Equal(t, 13.0, seen.advance(procs, []float64{12, 21}))
}

func TestFleetFlagsChooseGoals(t *testing.T) {
	b, flags := &bench{programs: 3000, only: only{"fleet"}}, flag.NewFlagSet("", flag.ContinueOnError)
	b.addFleetFlags(flags)
	assert.NotEqual(t, nil, flags.Set("faults", "flood"))
	assert.Equal(t, nil, flags.Parse([]string{"-faults", "pause"}))
	sections, err := b.selectSections()
	assert.Equal(t, nil, err)
	for g, want := range map[goal]bool{
		{row: handshakesRow(pauseFault), most: 1500}: true,
		{row: staleRow(pauseFault)}:                  true,
		{row: staleRow(killFault)}:                   false,
	} {
		assert.Equal(t, want, slices.Contains(sections[0].goals, g), g)
	}

	b.out = "../../../../doc/bench.md"
	_, err = b.selectSections()
	assert.NotEqual(t, nil, err)
}

func TestHTTPProgramRenewsAsTheClientsDo(t *testing.T) {
	var cases struct {
		Steps []struct {
			Name             string
			Lease, Age, Wait time.Duration
			Open             []time.Duration
			InDoubt          bool
			Step             renewalStep
		}
	}
	text, err := os.ReadFile("../../../../client/testdata/renewal.json")
	assert.Equal(t, nil, errors.Join(err, json.Unmarshal(text, &cases)))
	assert.NotEqual(t, 0, len(cases.Steps))
	for _, c := range cases.Steps {
		step, wait := nextRenewalStep(c.Age, c.Lease, c.Open, c.InDoubt)
		assert.T(t, step == c.Step && wait == c.Wait, c.Name, step, wait)
	}
}

func TestHTTPProgramHasTheTimesOfTypeScript(t *testing.T) {
	text, err := os.ReadFile("../../../../client/typescript/src/timeouts.ts")
	assert.Equal(t, nil, err)
	for name, want := range map[string]time.Duration{
		"connectTime": httpConnectTime, "longestAttempt": httpLongestAttempt, "idleTime": httpIdleTime,
		"reachTime": httpReachTime, "surveyTime": httpSurveyTime, "avoidTime": httpAvoidTime,
		"longestBeat": httpLongestBeat, "beatMargin": httpBeatMargin, "batchTime": httpBatchTime, "queueTime": httpQueueTime,
		"shortestPause": httpMinOwnPause, "longestPause": httpMaxOwnPause,
		"leastLate": httpLeastLate, "firstLate": httpFirstLate, "searchCalm": httpSearchCalm, "overdue": httpOverdue,
		"quickBeat": httpQuickBeat, "quickMargin": httpQuickMargin, "stuckTime": httpStuckTime,
	} {
		line := regexp.MustCompile(`const ` + name + ` = \w+`).FindString(string(text))
		assert.Equal(t, fmt.Sprintf("const %s = %d", name, want.Milliseconds()), strings.ReplaceAll(line, "_", ""))
	}
}

func TestHTTPProgramContinuesLateHandshake(t *testing.T) {
	node := httptest.NewUnstartedServer(http.NotFoundHandler()) // it accepts connections, and is silent
	defer node.Close()
	tally := newFleetTally(1)
	tally.report.Version = 0
	n := &httpNode{addr: node.Listener.Addr().String(), tally: tally, tls: &tls.Config{ServerName: "127.0.0.1"}}
	for range 3 {
		_, err := n.connect(t.Context(), 0)
		assert.NotEqual(t, nil, err)
	}
	assert.Equal(t, 1, tally.nextReport().Dials)
}

func TestHTTPProgramHedgesAndPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, err := newHTTPProgram(fleetTarget{Addrs: make([]string, 3)}, newFleetTally(1))
		assert.Equal(t, nil, err)
		p.lateness.noteLatency(false, time.Millisecond)
		for silent, want := range []time.Duration{httpLeastLate, 4 * httpLeastLate} {
			begun := time.Now()
			p.race(t.Context(), silent, httpCall{isStamped: true}, func(r httpCall) error {
				if r.attempt.node == silent {
					<-t.Context().Done()
				}
				return nil
			})
			assert.Equal(t, want, time.Since(begun))
			assert.Equal(t, (silent+1)%3, p.choice.order()[0])
		}
	})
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

	err := runHTTPProgram(t.Context(), fleetTarget{Addrs: []string{node.Listener.Addr().String()}}, "/programs/0", tally)
	assert.Equal(t, http.StatusForbidden, statusOf(err), err)
	r := tally.nextReport()
	assert.Equal(t, [3]int{0, 1, 1}, [3]int{r.Version, r.Rereads, r.Ended})
}

// As the real clients in internal/test/ext/clients, a program has one stream and one other connection.
func TestHTTPProgramHasTwoConnections(t *testing.T) {
	var open, streams atomic.Int32
	node := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/watches" {
			io.WriteString(w, `{"session":"s","lease_ms":3600000,"rev":5}`)
			return
		}
		if body, _ := io.ReadAll(r.Body); strings.Count(string(body), "glob") == 2 {
			streams.Add(1)
		}
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}))
	node.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		open.Add(map[http.ConnState]int32{http.StateNew: 1, http.StateClosed: -1}[state])
	}
	node.Start()
	t.Cleanup(node.Close)

	go runHTTPProgram(t.Context(), fleetTarget{Addrs: []string{node.Listener.Addr().String()}}, "/programs/0", newFleetTally(1))
	poll.Until(t, "both watches share a stream", func() bool { return streams.Load() > 0 && open.Load() == 2 })
}

func TestHTTPProgramWaitsLongerInCrowd(t *testing.T) {
	const lease = 6 * time.Second
	var c httpCrowd
	if sum := c.extraTime() + c.leastPause() + c.hedgeDelay(lease, true, 1); sum != 0 {
		t.Errorf("it waits %v without a hint", sum)
	}
	c.hintMS.Store(3000)
	for jitter, want := range []time.Duration{c.hint() / 2, c.hint()} {
		if gap := lease/6 + c.hedgeDelay(lease, true, float64(jitter)); gap != want {
			t.Errorf("hedges are %v apart, want %v", gap, want)
		}
	}
	if pause := c.leastPause(); pause < httpMaxCrowdPause/2 || pause > httpMaxCrowdPause {
		t.Errorf("it pauses for %v", pause)
	}
}
