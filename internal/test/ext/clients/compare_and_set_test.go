package clients

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// casCase is a row of client/testdata/compare_and_set.json.
type casCase struct {
	Name, Rev           string
	Before, After       []string
	Forgotten, Succeeds bool
}

// casJob is one write of the value "new", or one deletion. In a transaction it is step 2, and step 1
// creates the file Path+"-other" with the revision Tree.
type casJob struct {
	Form string `json:"form"`
	Path string `json:"path"`
	Rev  int64  `json:"rev"`
	Tree int64  `json:"tree"`

	of casCase
}

const (
	casSessionForm = "set of a session"
	casTTLForm     = "set with a TTL"
	casFullForm    = "full transaction" // it has no room for another step
)

var casForms = []string{"set", casTTLForm, casSessionForm, "del", "set step", "persistent step", "del step", casFullForm}

func (j *casJob) isTxn() bool { return strings.HasSuffix(j.Form, " step") || j.Form == casFullForm }

// casRunner makes the writes, and returns for each "ok", or "mismatch: " and the error's text.
type casRunner func(n *testcluster.Node, c *client.Client, jobs []casJob) []string

// A compare-and-set has the same meaning in all libraries and in doozer.
func TestCompareAndSet(t *testing.T) {
	t.Parallel()
	program := func(t *testing.T, command ...string) casRunner {
		return func(n *testcluster.Node, _ *client.Client, jobs []casJob) []string {
			text, err := json.Marshal(jobs)
			file := filepath.Join(t.TempDir(), "jobs.json")
			assert.Equal(t, nil, errors.Join(err, os.WriteFile(file, text, 0o600)))
			out, err := exec.CommandContext(t.Context(), command[0], append(command[1:], n.Web, file)...).CombinedOutput()
			assert.Equal(t, nil, err, string(out))
			return strings.Split(strings.TrimSpace(string(out)), "\n")
		}
	}
	t.Run("go", func(t *testing.T) { checkCASCases(t, casForms, eachCASJob(t, casInGo)) })
	t.Run("doozer", func(t *testing.T) { checkCASCases(t, casForms, eachCASJob(t, casByCommand)) })
	t.Run("python", func(t *testing.T) {
		usePython(t)
		forms := slices.DeleteFunc(slices.Clone(casForms), func(form string) bool { return form == casSessionForm }) // it takes no revision
		checkCASCases(t, forms, program(t, "python3", pythonTests+"compare_and_set.py"))
	})
	t.Run("typescript", func(t *testing.T) {
		dir := webtest.BundleTypeScript(t, "tests/compare_and_set.mjs", "tests/fake_node.mjs")
		checkCASCases(t, casForms, program(t, "node", dir+"/compare_and_set.mjs"))
	})
}

// checkCASCases prepares a file for each case and form, runs the writes, and checks their results and files.
func checkCASCases(t *testing.T, forms []string, run casRunner) {
	table := absolute(t, clients+"/testdata/compare_and_set.json")
	testenv.TrackFile(t, table)
	var all struct{ Cases []casCase }
	text, err := os.ReadFile(table)
	assert.Equal(t, nil, errors.Join(err, json.Unmarshal(text, &all)))

	ctx := t.Context()
	p, err := testcluster.Start("doozerd", exec.Command("doozerd", "-l", "127.0.0.1:0", "-w", "127.0.0.1:0", "-hist", "3000"))
	assert.Equal(t, nil, err)
	defer p.Kill()
	n, err := p.AwaitNode(ctx)
	assert.Equal(t, nil, err)
	c, err := n.Dial(ctx)
	assert.Equal(t, nil, err)
	defer c.Close()

	var jobs []casJob
	for _, forgotten := range []bool{true, false} {
		for _, one := range all.Cases {
			for _, form := range forms {
				if one.Forgotten == forgotten {
					jobs = append(jobs, prepareCASJob(t, c, one, form, fmt.Sprint("/cas/", len(jobs))))
				}
			}
		}
		if forgotten {
			forgetHistory(t, c)
		}
	}
	tree, err := c.Rev(ctx)
	assert.Equal(t, nil, err)
	for i := range jobs {
		jobs[i].Tree = tree
	}

	results := run(n, c, jobs)
	assert.Equal(t, len(jobs), len(results), results)
	for i, j := range jobs {
		about := fmt.Sprintf("%s, %s: %s", j.of.Name, j.Form, results[i])
		assert.Equal(t, j.of.Succeeds, results[i] == "ok", about)
		if !j.of.Succeeds {
			assert.T(t, strings.HasPrefix(results[i], "mismatch: ") && strings.Contains(results[i], j.Path), about)
			assert.Equal(t, j.isTxn(), strings.Contains(results[i], "step 2"), about)
			assert.Equal(t, j.isTxn(), strings.Contains(results[i], "step"), about)
		}
		checkCASFiles(t, c, &j, about)
	}
}

// prepareCASJob gives the file at path the changes of a case.
func prepareCASJob(t *testing.T, c *client.Client, one casCase, form, path string) casJob {
	change := func(changes []string) (rev int64) {
		for _, op := range changes {
			txn := new(client.Txn).Set(path, client.Clobber, []byte("old"))
			if op == "del" {
				txn = new(client.Txn).Del(path, client.Clobber)
			}
			var err error
			rev, err = c.Commit(t.Context(), txn)
			assert.Equal(t, nil, err)
		}
		return rev
	}
	rev := change(one.Before)
	if one.Rev != "file" {
		var err error
		rev, err = c.Set(t.Context(), "/elsewhere", client.Clobber, nil)
		assert.Equal(t, nil, err)
	}
	if one.Rev == "future" {
		rev += 1 << 30
	}
	change(one.After)
	return casJob{Form: form, Path: path, Rev: rev, of: one}
}

// forgetHistory writes until the present revision has left the history.
func forgetHistory(t *testing.T, c *client.Client) {
	filler := new(client.Txn)
	for i := range client.MostSteps {
		filler.Set(fmt.Sprint("/filler/", i), client.Clobber, nil)
	}
	rev, err := c.Rev(t.Context())
	for err == nil {
		if _, err = c.Commit(t.Context(), filler); err == nil {
			_, _, err = c.Stat(t.Context(), "/elsewhere", client.At(rev), client.Local())
		}
	}
	assert.T(t, errors.Is(err, client.ErrTooLate), err)
}

// checkCASFiles checks that a write has happened as a whole, or not at all.
func checkCASFiles(t *testing.T, c *client.Client, j *casJob, about string) {
	read := func(path string) string {
		value, _, err := c.Get(t.Context(), path)
		assert.Equal(t, nil, err)
		return string(value)
	}
	want := ""
	if changes := slices.Concat([]string{"del"}, j.of.Before, j.of.After); !j.of.Succeeds && changes[len(changes)-1] == "set" {
		want = "old"
	} else if j.of.Succeeds && !strings.HasPrefix(j.Form, "del") {
		want = "new"
	}
	assert.Equal(t, want, read(j.Path), about)
	assert.Equal(t, j.of.Succeeds && j.isTxn(), read(j.Path+"-other") == "new", about)

	link := read(ctl.Links + j.Path)
	ttl, _ := ctl.ParseLifetime(link)
	assert.Equal(t, j.of.Succeeds && j.Form == casTTLForm, ttl == time.Hour, about)
	assert.Equal(t, j.of.Succeeds && j.Form == casSessionForm, ctl.SessionOfLink(link) != "", about)
}

// casWrite makes one write. The text is that of a mismatch, or "" after a success.
type casWrite func(t *testing.T, n *testcluster.Node, c *client.Client, s *client.Session, j *casJob) (text string)

func eachCASJob(t *testing.T, write casWrite) casRunner {
	return func(n *testcluster.Node, c *client.Client, jobs []casJob) (results []string) {
		s, err := c.NewSession(t.Context())
		assert.Equal(t, nil, err)
		for i := range jobs {
			result := "ok"
			if text := write(t, n, c, s, &jobs[i]); text != "" {
				result = "mismatch: " + text
			}
			results = append(results, result)
		}
		return results
	}
}

func casInGo(t *testing.T, _ *testcluster.Node, c *client.Client, s *client.Session, j *casJob) string {
	var err error
	ctx, value := t.Context(), []byte("new")
	txn := new(client.Txn).Set(j.Path+"-other", j.Tree, value)
	switch j.Form {
	case "set":
		_, err = c.Set(ctx, j.Path, j.Rev, value)
	case casTTLForm:
		_, err = c.SetFor(ctx, j.Path, j.Rev, value, time.Hour)
	case casSessionForm:
		_, err = s.Set(ctx, j.Path, j.Rev, value)
	case "del":
		err = c.Del(ctx, j.Path, j.Rev)
	case "persistent step":
		_, err = c.Commit(ctx, txn.SetPersistent(j.Path, j.Rev, value))
	case "del step":
		_, err = c.Commit(ctx, txn.Del(j.Path, j.Rev))
	default:
		for txn.Set(j.Path, j.Rev, value); j.Form == casFullForm && txn.Len() < client.MostSteps; {
			txn.Check("/none", client.Missing)
		}
		_, err = c.Commit(ctx, txn)
	}
	if err == nil {
		return ""
	}
	assert.T(t, errors.Is(err, client.ErrRevMismatch), j.of.Name, j.Form, err)
	return err.Error()
}

func casByCommand(t *testing.T, n *testcluster.Node, _ *client.Client, s *client.Session, j *casJob) string {
	rev := strconv.FormatInt(j.Rev, 10)
	txn := func(step string) []string {
		return []string{"txn", fmt.Sprintf("set %s-other %d new", j.Path, j.Tree), step}
	}
	set := fmt.Sprintf(" %s %s new", j.Path, rev)
	args := map[string][]string{
		"set":             {"set", j.Path, rev},
		casTTLForm:        {"set", "-ttl", "1h", j.Path, rev},
		casSessionForm:    {"eset", j.Path, rev, s.Name()},
		"del":             {"del", j.Path, rev},
		"set step":        txn("set" + set),
		"persistent step": txn("set-persistent" + set),
		"del step":        txn("del " + j.Path + " " + rev),
		casFullForm:       append(txn("set"+set), slices.Repeat([]string{"check /none 0"}, client.MostSteps-2)...),
	}[j.Form]
	cmd := exec.CommandContext(t.Context(), "doozer", append([]string{"-a", n.Addr}, args...)...)
	cmd.Stdin = strings.NewReader("new")
	out, err := cmd.CombinedOutput()
	if err == nil {
		return ""
	}
	assert.Equal(t, 5, cmd.ProcessState.ExitCode(), j.of.Name, j.Form, string(out))
	return string(out)
}
