package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

// deleteLargeDirectory writes and deletes /d, whose plan takes two answers, and returns the revision.
func deleteLargeDirectory(w *writer) int64 {
	var deletions []store.Step
	w.set("/ctl/format", "1") // for the largest value
	// Each file takes a transaction of its own, and the second one fills an answer.
	for i, size := range []int{1, store.MaxValue, 1} {
		path := fmt.Sprint("/d/", i)
		rev := w.set(path, strings.Repeat("x", size))
		deletions = append(deletions, store.Step{Kind: store.Del, Path: path, Rev: rev})
	}
	return w.apply(store.EncodeTxn(deletions))
}

// firstFiles returns a plan, and the first file of each of its transactions.
func firstFiles(t *testing.T, answer string) (plan undoPlan, files string) {
	assert.Equal(t, nil, json.Unmarshal([]byte(answer), &plan))
	var paths []string
	for _, txn := range plan.Transactions {
		paths = append(paths, txn.Files[0][0].Path)
	}
	return plan, strings.Join(paths, " ")
}

// A large plan comes in parts, which are of one revision although the files change in between. Any
// node continues it.
func TestUndoPlanInParts(t *testing.T) {
	w := newWriter(t, store.Config{})
	deleted := deleteLargeDirectory(w)

	after := ""
	for _, want := range []string{"/d/0 /d/1", "/d/2"} {
		_, url := start(t, Config{Store: w.Store})
		plan, files := firstFiles(t, body(t, get(t, url+"/v1/undo-plan?path=/d&after="+after)))
		assert.Equal(t, want, files)
		assert.Equal(t, [2]int64{deleted, deleted - 1}, [2]int64{plan.Rev, plan.To})
		w.set("/d/later", "")
		after = plan.Next
	}
	assert.Equal(t, "", after)
}

// The second answer needs no history, so the node has not made the plan again.
func TestUndoPlanIsMadeOnce(t *testing.T) {
	w := newWriter(t, store.Config{History: 10})
	deleteLargeDirectory(w)
	s, url := start(t, Config{Store: w.Store})
	plan, _ := firstFiles(t, body(t, get(t, url+"/v1/undo-plan?path=/d")))
	for range 100 {
		w.set("/other", "")
	}

	rest := url + "/v1/undo-plan?path=/d&after=" + plan.Next
	_, files := firstFiles(t, body(t, get(t, rest)))
	assert.Equal(t, "/d/2", files)
	assert.Equal(t, 0, len(s.openPlans.kept))
	assert.Equal(t, http.StatusGone, get(t, rest).StatusCode)
}

func TestOpenPlanShowsNothingAfterRightsEnd(t *testing.T) {
	w := newWriter(t, store.Config{})
	deleteLargeDirectory(w)
	n := newGuardedNode(t, w.Store)
	n.setRules("write /d/**")
	plan, _ := firstFiles(t, n.ask(userPassword, "GET", "/v1/undo-plan?path=/d", "").body)
	n.setRules("write /d/0")
	assert.Equal(t, http.StatusConflict, n.ask(userPassword, "GET", "/v1/undo-plan?path=/d&after="+plan.Next, "").status)
}

func TestOpenPlansAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o openPlans
		for i := range int64(maxOpenPlans + 1) {
			o.keep(&wholePlan{start: planCursor{now: i}})
		}
		assert.T(t, o.take(planQuery{}, planCursor{now: 0}) == nil, "the oldest")
		assert.T(t, o.take(planQuery{user: "other"}, planCursor{now: 1}) == nil)
		assert.T(t, o.take(planQuery{}, planCursor{now: 1, sent: 5}) != nil)
		time.Sleep(openPlanLife + time.Second)
		assert.T(t, o.take(planQuery{}, planCursor{now: 2}) == nil, "expired")
	})
}

func TestUndoPlanRefusals(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/ctl/sess/s", "")
	w.set("/ctl/link/server", "s")
	w.set("/server", "address")
	w.set("/a", "")
	_, url := start(t, Config{Store: w.Store})
	for query, want := range map[string]int{
		"":                       http.StatusBadRequest,
		"path=/":                 http.StatusBadRequest,
		"path=/&to=1":            http.StatusOK,
		"path=/a*":               http.StatusBadRequest,
		"path=/ctl/user":         http.StatusBadRequest,
		"path=/a&after=4.0.1.-1": http.StatusBadRequest,
		"path=/a&after=4.0.2.1":  http.StatusConflict,
		"path=/&change=4":        http.StatusOK,
		"path=/a&change=4&to=1":  http.StatusBadRequest,
		"path=/a&change=3":       http.StatusNotFound,
		"path=/&change=99":       http.StatusNotFound,
		"path=/&change=3":        http.StatusConflict,
		"path=/none":             http.StatusNotFound,
		"path=/server":           http.StatusConflict,
	} {
		resp := get(t, url+"/v1/undo-plan?"+query)
		assert.Equal(t, want, resp.StatusCode, query, body(t, resp))
	}
}

func TestUndoPlanLimit(t *testing.T) {
	testenv.SkipIfShort(t)
	w := newWriter(t, store.Config{})
	for i := range maxPlanned + 1 {
		w.set(fmt.Sprint("/d/", i), "")
	}
	_, url := start(t, Config{Store: w.Store})
	resp := get(t, url+"/v1/undo-plan?path=/d&to=1")
	assert.Equal(t, http.StatusRequestEntityTooLarge, resp.StatusCode, body(t, resp))
}

// Each history has the mistake in its second revision. "-" deletes a file.
func TestUndoPlanOfOneChange(t *testing.T) {
	for name, c := range map[string]struct{ history, writes, changed string }{
		"later files stay":       {"/d/a=1 /d/b=1; /d/a=- /d/b=-; /d/c=1", "set /d/a, set /d/b", ""},
		"creation":               {"/d/a=1; /d/b=1 /e=1; /d/c=1", "del /d/b, del /e", ""},
		"written since":          {"/a=1 /b=1; /a=2 /b=2; /b=3", "set /a", "/b"},
		"deleted since":          {"/a=1; /a=2; /a=-", "", "/a"},
		"created, deleted since": {"/a=1; /a=-; /a=2; /a=-", "set /a", ""},
		"written again":          {"/a=1; /a=2; /a=3; /a=2", "set /a", ""},
		"repaired since":         {"/a=1; /a=2; /a=1", "", ""},
		"file in the way":        {"/d/e/a=1; /d/e/a=-; /d=1", "", "/d/e/a"},
		"directory in the way":   {"/d=1; /d=-; /d/a=1", "", "/d"},
	} {
		w := newWriter(t, store.Config{})
		for txn := range strings.SplitSeq(c.history, ";") {
			var steps []store.Step
			for write := range strings.FieldsSeq(txn) {
				path, value, _ := strings.Cut(write, "=")
				step := store.Step{Kind: store.Del, Path: path, Rev: store.Clobber}
				if value != "-" {
					step.Kind, step.Value = store.Set, []byte(value)
				}
				steps = append(steps, step)
			}
			w.apply(store.EncodeTxn(steps))
		}

		_, url := start(t, Config{Store: w.Store})
		resp := get(t, url+"/v1/undo-plan?path=/&change=2")
		assert.Equal(t, http.StatusOK, resp.StatusCode, name)
		plan, _ := firstFiles(t, body(t, resp))
		var writes []string
		for _, txn := range plan.Transactions {
			for _, steps := range txn.Files {
				writes = append(writes, steps[len(steps)-1].Op+" "+steps[0].Path)
			}
		}
		assert.Equal(t, c.writes, strings.Join(writes, ", "), name)
		assert.Equal(t, c.changed, strings.Join(plan.Changed.Paths, " "), name)
	}
}

// Without all later changes, a plan could overwrite one.
func TestUndoPlanOfForgottenChange(t *testing.T) {
	w := newWriter(t, store.Config{History: 10})
	for range 100 {
		w.set("/a", "")
	}
	_, url := start(t, Config{Store: w.Store})
	assert.Equal(t, http.StatusGone, get(t, url+"/v1/undo-plan?path=/a&change=2").StatusCode)
}
