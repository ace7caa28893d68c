package clients

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/meta/watchers"
	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto"
)

// Mirrors report what their programs run, through a proxy that sends each report to another node.
func TestMirrorsReport(t *testing.T) {
	t.Parallel()
	_, urls := startThreeNodes(t)
	for name, forbidsSharing := range map[string]bool{"shared": false, "alone": true} {
		t.Run(name, func(t *testing.T) {
			if forbidsSharing {
				testenv.SkipIfShort(t)
			}
			t.Parallel()
			inReportingPrograms(t, func(t *testing.T, p *reportingProgram) {
				nodes := strings.Split(urls, ",")
				p.start(t, nodes[0], startReportProxy(t, forbidsSharing, nodes...))
				p.checkRest(t)
				p.checkGoodChange(t)
				p.checkRejection(t)
				if testing.Short() { // The other checks wait for the libraries' pauses.
					p.end(t)
					return
				}
				p.checkMove(t)
				p.checkRestartWithCopy(t)
				p.checkHealing(t)
				p.checkSlowCheck(t)
				p.checkClose(t)
				p.checkFork(t)
				p.checkExit(t)
			})
		})
	}
}

// A node of 1.11.0 gets no reports for its own streams. If it refuses those of another node's stream, the mirror
// tries again.
func TestMirrorsReportAtOldNodes(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	oldURL, newURL := startMixedCluster(t)
	inReportingPrograms(t, func(t *testing.T, p *reportingProgram) {
		p.start(t, newURL, startReportProxy(t, false, newURL, oldURL))
		p.set(t, "100%")
		p.await(t, "the old node has refused a report", func() bool { posts, _ := p.proxy.reports(); return posts > 1 })

		p.proxy.moveStreams(t)
		p.checkRunning(t, "82") // Only a stream at the old node can bring this change.
		before, _ := p.proxy.reports()
		p.set(t, "200%")
		p.checkRunning(t, "83")
		posts, _ := p.proxy.reports()
		assert.Equal(t, before, posts)
		p.end(t)
	})
}

// reportingProgram runs tests/reports.py or tests/reports.mjs. It has three mirrors of dir/conf/*, of which one has a
// check and a saved copy. It also registers in dir/www, discovers that, and has a plain watch of dir/plain/*.
type reportingProgram struct {
	*testcluster.Process
	command    []string
	errorName  string // precedes the text of a bad port in the check's message
	hasThreads bool

	node, dir, folder string
	proxy             *reportProxy
	in                io.WriteCloser
	goodRev           int64 // the revision of the latest port that passes the check
}

// inReportingPrograms runs a test for each library.
func inReportingPrograms(t *testing.T, test func(*testing.T, *reportingProgram)) {
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		// A fork with threads causes a DeprecationWarning.
		args := slices.Concat([]string{"-W", "ignore:This process"}, runner, []string{pythonTests + "reports.py"})
		test(t, &reportingProgram{command: strictPython(args...), errorName: "ValueError: ", hasThreads: runner == nil})
	})
	t.Run("TypeScript", func(t *testing.T) {
		t.Parallel()
		script := webtest.BundleTypeScript(t, "tests/reports.mjs") + "/reports.mjs"
		test(t, &reportingProgram{command: []string{"node", script}, errorName: "RangeError: "})
	})
}

func (p *reportingProgram) start(t *testing.T, node string, proxy *reportProxy) {
	p.node, p.proxy, p.dir, p.folder = strings.TrimSuffix(node, "/"), proxy, "/"+t.Name(), t.TempDir()
	p.goodRev = p.set(t, "80")
	p.launch(t)
}

func (p *reportingProgram) launch(t *testing.T) {
	cmd := exec.Command(p.command[0], slices.Concat(p.command[1:], []string{p.proxy.URL, p.dir, p.folder})...)
	var err error
	p.in, err = cmd.StdinPipe()
	assert.Equal(t, nil, err)
	p.Process, err = testcluster.Start("the program", cmd)
	assert.Equal(t, nil, err)
	t.Cleanup(p.Kill)
	p.awaitLine(t, "ready")
}

// end lets the program close its client, after which nothing keeps it running.
func (p *reportingProgram) end(t *testing.T) {
	p.in.Close()
	<-p.Ended()
	assert.T(t, p.Cmd.ProcessState.Success() && !strings.Contains(p.Stderr.String(), "Traceback"), p.Stderr.Tail())
}

func (p *reportingProgram) await(t *testing.T, condition string, done func() bool) {
	t.Helper()
	assert.Equal(t, nil, p.Await(t.Context(), condition, done))
}

func (p *reportingProgram) awaitLine(t *testing.T, line string) {
	t.Helper()
	p.await(t, "it prints "+line, func() bool { return strings.Contains(p.Stdout.String(), line+"\n") })
}

// do sends a command to the program, and waits until it is done.
func (p *reportingProgram) do(t *testing.T, command string) {
	t.Helper()
	_, err := fmt.Fprintln(p.in, command)
	assert.Equal(t, nil, err)
	p.awaitLine(t, command)
}

// call sends a request to a node, and reads the JSON of its answer into result.
func (p *reportingProgram) call(t *testing.T, method, target, body string, result any) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, p.node+target, strings.NewReader(body))
	assert.Equal(t, nil, err)
	answer, err := http.DefaultClient.Do(request)
	assert.Equal(t, nil, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	assert.T(t, err == nil && answer.StatusCode/100 == 2, err, string(text))
	assert.Equal(t, nil, json.Unmarshal(text, result))
}

// set writes the port, and returns its revision.
func (p *reportingProgram) set(t *testing.T, port string) int64 {
	t.Helper()
	var written struct{ Rev int64 }
	p.call(t, http.MethodPut, "/v1/files"+p.dir+"/conf/port", port, &written)
	return written.Rev
}

// look lists the watchers of a path below dir. The path can be followed by further parameters.
func (p *reportingProgram) look(t *testing.T, path string) (s watchers.Summary) {
	t.Helper()
	p.call(t, http.MethodGet, "/v1/watchers?path="+p.dir+path, "", &s)
	return s
}

// awaitCounts looks until the watchers of a path are in these states, and returns their first row.
func (p *reportingProgram) awaitCounts(t *testing.T, path string, want watchers.Counts) (first watchers.Row) {
	t.Helper()
	p.await(t, fmt.Sprintf("%s has %+v", path, want), func() bool {
		s := p.look(t, path)
		if len(s.Rows) > 0 {
			first = s.Rows[0]
		}
		return s.Counts == want
	})
	return first
}

// awaitMessage waits until the nodes know the message about a bad port, or no message for "". It asks no mirror.
func (p *reportingProgram) awaitMessage(t *testing.T, message string) (found watchers.Row) {
	t.Helper()
	p.await(t, fmt.Sprintf("the message is %.40q", message), func() bool {
		s := p.look(t, "/conf&ask=0")
		found = watchers.Row{}
		for _, row := range s.Rows {
			if row.Message != "" {
				found = row
			}
		}
		return found.Message == message && s.Counts.Mirrors() == 3
	})
	return found
}

// checkRunning sets a port, and waits until the program has it.
func (p *reportingProgram) checkRunning(t *testing.T, port string) {
	p.goodRev = p.set(t, port)
	p.do(t, "run "+port)
}

// Neither the start nor a good change causes a report.
func (p *reportingProgram) checkRest(t *testing.T) {
	p.awaitMessage(t, "")
	p.checkRunning(t, "81")
	posts, _ := p.proxy.reports()
	assert.Equal(t, 0, posts)
}

// All mirrors confirm a good change, and those of one stream do so together.
func (p *reportingProgram) checkGoodChange(t *testing.T) {
	p.await(t, "reports share a request", func() bool {
		p.goodRev = p.set(t, "82")
		assert.Equal(t, p.goodRev, p.awaitCounts(t, "/conf/port", watchers.Counts{Current: 3}).Rev)
		_, accepted := p.proxy.reports()
		return p.proxy.forbidsSharing || slices.ContainsFunc(accepted, func(b reportBatch) bool { return len(b.Reports) > 1 })
	})
	p.awaitCounts(t, "/www", watchers.Counts{Current: 1})

	row := p.awaitCounts(t, "/plain", watchers.Counts{Plain: 1})
	assert.Equal(t, filepath.Base(p.command[len(p.command)-1]), row.Program)
	assert.Equal(t, p.Cmd.Process.Pid, row.PID)
}

// A rejection arrives unasked, also after failed attempts. Of many in a row, few are sent, and the latest one wins.
func (p *reportingProgram) checkRejection(t *testing.T) {
	p.proxy.failReports(http.StatusServiceUnavailable, http.StatusNotFound)
	p.set(t, strings.Repeat("€", proto.MaxRejection))
	p.awaitMessage(t, p.errorName+strings.Repeat("€", (proto.MaxRejection-len(p.errorName))/len("€")))

	begun, before := time.Now(), len(p.rejectingStreams())
	for i := range 20 {
		p.set(t, fmt.Sprint(81+i, "%"))
	}
	p.awaitMessage(t, p.errorName+"100%")
	sent := p.rejectingStreams()[before:]
	allowed := len(slices.Compact(slices.Clone(sent))) + 2 + int(time.Since(begun).Seconds())
	assert.T(t, len(sent) <= allowed, sent, allowed)

	row := p.awaitCounts(t, "/conf/port", watchers.Counts{Current: 2, Rejected: 1})
	assert.Equal(t, p.errorName+"100%", row.Message)
	assert.Equal(t, p.goodRev, row.Rev)
}

// rejectingStreams returns the stream of each rejection that a node has accepted.
func (p *reportingProgram) rejectingStreams() (tokens []string) {
	_, accepted := p.proxy.reports()
	for _, batch := range accepted {
		for _, report := range batch.Reports {
			if report.Rejection != "" {
				tokens = append(tokens, batch.Stream)
			}
		}
	}
	return tokens
}

// The next node learns of the rejection unasked.
func (p *reportingProgram) checkMove(t *testing.T) {
	before := p.rejectingStreams()
	p.proxy.moveStreams(t)
	p.await(t, "it rejects in a new stream", func() bool {
		return slices.ContainsFunc(p.rejectingStreams(), func(token string) bool { return !slices.Contains(before, token) })
	})
	p.awaitMessage(t, p.errorName+"100%")
}

// A program that starts with its saved copy reports that copy's revision.
func (p *reportingProgram) checkRestartWithCopy(t *testing.T) {
	p.end(t)
	p.launch(t)
	p.do(t, "run 82")
	p.await(t, "the new process rejects", func() bool { return p.awaitMessage(t, p.errorName+"100%").PID == p.Cmd.Process.Pid })
	row := p.awaitCounts(t, "/conf/port", watchers.Counts{Current: 2, Rejected: 1})
	assert.Equal(t, p.goodRev, row.Rev)
}

// The end of a rejection arrives unasked, and leaves no thread or task behind.
func (p *reportingProgram) checkHealing(t *testing.T) {
	p.goodRev = p.set(t, "83")
	p.awaitMessage(t, "")
	p.awaitCounts(t, "/conf/port", watchers.Counts{Current: 3})
	if p.command[0] == "python3" {
		p.do(t, "rest")
	}
}

// A mirror is behind until its check has ended. With threads, it says meanwhile what it runs.
func (p *reportingProgram) checkSlowCheck(t *testing.T) {
	rev := p.set(t, "1")
	p.awaitLine(t, "checking")
	if p.hasThreads {
		row := p.awaitCounts(t, "/conf/port", watchers.Counts{Current: 2, Behind: 1})
		assert.Equal(t, p.goodRev, row.Rev)
	} else {
		s := p.look(t, "/conf/port")
		assert.T(t, s.Counts.Behind > 0 && s.Outcome == watchers.Pending, s)
	}

	assert.Equal(t, nil, os.WriteFile(p.folder+"/gate", nil, 0o600))
	assert.Equal(t, rev, p.awaitCounts(t, "/conf/port", watchers.Counts{Current: 3}).Rev)
}

// Nodes stop listing a closed mirror and a closed watch, although their shared stream continues. The mirror's end
// arrives unasked.
func (p *reportingProgram) checkClose(t *testing.T) {
	p.do(t, "close")
	p.await(t, "a mirror is unlisted", func() bool { return p.look(t, "/conf&ask=0").Counts.Mirrors() == 2 })
	p.awaitCounts(t, "/conf/port", watchers.Counts{Current: 2})
	p.awaitCounts(t, "/plain", watchers.Counts{})
	hasEnd := func(b reportBatch) bool { return slices.Contains(b.Reports, sentReport{Ended: true}) }
	if !p.proxy.forbidsSharing { // The stream does not reopen for that.
		p.await(t, "an end is reported", func() bool {
			_, accepted := p.proxy.reports()
			return slices.ContainsFunc(accepted, hasEnd)
		})
	}
}

// The mirror of a forked process counts separately.
func (p *reportingProgram) checkFork(t *testing.T) {
	if !p.hasThreads {
		return
	}
	p.do(t, "fork")
	p.set(t, "0%")
	p.awaitCounts(t, "/conf/port", watchers.Counts{Current: 1, Rejected: 2})
}

// A report without an answer delays neither the mirror nor the program's end.
func (p *reportingProgram) checkExit(t *testing.T) {
	before, _ := p.proxy.reports()
	p.proxy.failReports(make([]int, 1000)...)
	p.set(t, "1%")
	p.await(t, "a report hangs", func() bool { posts, _ := p.proxy.reports(); return posts > before })
	p.checkRunning(t, "84")
	p.end(t)
}
