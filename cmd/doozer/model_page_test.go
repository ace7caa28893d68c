//go:build !race

package main

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
)

// This file uses the routes of the web UI, as web/static/undo.js and transfer.js do.

// pageStep is a step for /v1/txn.
type pageStep struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Rev   int64  `json:"rev"`
	Value []byte `json:"base64,omitzero"`
}

// pageTxn is a planned transaction.
type pageTxn struct {
	Note, Tag []byte
	Files     [][]pageStep // the steps that belong together
	Moves     []struct {
		Tag   []byte
		Needs string
	}
}

// pagePlan is an answer of /v1/undo-plan or /v1/transfer-plan.
type pagePlan struct {
	pageTxn                    // of a transfer
	Transactions               []pageTxn
	Next                       string
	Changed, ReadOnly, Blocked struct{ Count int }
}

// changesOf returns what some transactions would change in a tree.
func changesOf(txns []pageTxn, tree fileStates) fileStates {
	changes := make(fileStates)
	for _, txn := range txns {
		for _, s := range slices.Concat(txn.Files...) {
			file, isLink := strings.CutPrefix(s.Path, ctl.Links)
			switch {
			case s.Op == "check":
			case isLink:
				ttl, _ := ctl.ParseLifetime(string(s.Value))
				changes[file] = fileState{size: changes[file].size, ttl: ttl}
			case s.Op == "set":
				changes[file] = fileState{size: len(s.Value), ttl: tree[file].ttl}
			default:
				changes[file] = fileState{}
			}
		}
	}
	maps.DeleteFunc(changes, func(file string, state fileState) bool { return state == tree[file] })
	return changes
}

func (m *commandModel) serve(user modelUser, r *http.Request) *httptest.ResponseRecorder {
	name, secret, _ := strings.Cut(m.secrets[user], ":")
	r.SetBasicAuth(name, secret)
	answer := httptest.NewRecorder()
	m.page.ServeHTTP(answer, r)
	m.note("%s: %s %s: status %d", user, r.Method, r.URL.RequestURI(), answer.Code)
	if answer.Code != http.StatusOK {
		m.note("    %s", strings.TrimSpace(answer.Body.String()))
	}
	return answer
}

// getPlan returns all pages of a plan, or the status of its refusal.
func (m *commandModel) getPlan(user modelUser, route string) (plan pagePlan, code int) {
	for after := ""; ; after = "&after=" + plan.Next {
		answer := m.serve(user, httptest.NewRequest(http.MethodGet, "http://localhost/v1/"+route+after, nil))
		if answer.Code != http.StatusOK {
			return pagePlan{}, answer.Code
		}
		earlier := plan.Transactions
		plan = pagePlan{}
		assert.Equal(m.t, nil, json.Unmarshal(answer.Body.Bytes(), &plan))
		if plan.Transactions = append(earlier, plan.Transactions...); plan.Next == "" {
			return plan, http.StatusOK
		}
	}
}

// commit sends a transaction, and reports whether it was written. Otherwise a file has changed.
func (m *commandModel) commit(user modelUser, txn pageTxn) bool {
	body, err := json.Marshal(map[string]any{"steps": slices.Concat(txn.Files...)})
	assert.Equal(m.t, nil, err)
	r := httptest.NewRequest(http.MethodPost, "http://localhost/v1/txn", bytes.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Doozer-Note", base64.StdEncoding.EncodeToString(txn.Note))
	if txn.Tag != nil {
		r.Header.Set("Doozer-Tag", base64.StdEncoding.EncodeToString(txn.Tag))
	}

	answer := m.serve(user, r)
	isRefused := strings.Contains(answer.Body.String(), "REV_MISMATCH")
	m.require(answer.Code == http.StatusOK || isRefused, previewRule, "the node refuses its own plan")
	return !isRefused
}

// commitPart is commit for one of several transactions: it leaves out the files that have changed, and
// adds them to left. It reports whether it has written any.
func (m *commandModel) commitPart(user modelUser, txn pageTxn, left map[string]bool) (wrote bool) {
	isStranded := false
	for _, move := range txn.Moves {
		isStranded = isStranded || left[move.Needs]
	}
	if !isStranded && m.commit(user, txn) {
		return true
	}

	var smaller []pageTxn
	switch half := len(txn.Files) / 2; {
	case half == 0:
		for _, s := range txn.Files[0] {
			left[s.Path] = left[s.Path] || s.Op != "check"
		}
	case txn.Moves == nil:
		smaller = []pageTxn{{txn.Note, txn.Tag, txn.Files[:half], nil}, {txn.Note, txn.Tag, txn.Files[half:], nil}}
	default:
		for i, move := range txn.Moves {
			smaller = append(smaller, pageTxn{txn.Note, move.Tag, txn.Files[i : i+1], txn.Moves[i : i+1]})
		}
	}
	for _, part := range smaller {
		wrote = m.commitPart(user, part, left) || wrote
	}
	return wrote
}

// carryOut sends the first few transactions of a plan, after the other user has had time to write.
func (m *commandModel) carryOut(cmd *modelCommand, txns []pageTxn, sent int, paths ...string) writeLog {
	seen, tree := len(m.log), m.log.tree()
	shown := changesOf(txns, tree)
	m.note("    shows %v", shown)
	for m.chance(45) {
		m.writeOneFile(cmd.user.other(), m.anyFileAt(oneOf(m, paths...)))
	}
	m.passTime(time.Second)
	isDisturbed := len(m.log) > seen

	wrote, left := false, make(map[string]bool)
	for _, txn := range txns[:sent] {
		if len(txns) == 1 {
			wrote = m.commit(cmd.user, txn)
		} else {
			wrote = m.commitPart(cmd.user, txn, left)
		}
	}
	writes := m.record(cmd)
	if sent == len(txns) && wrote {
		last := slices.Concat(txns[sent-1].Files...)
		for _, w := range writes { // the page can send the last transaction in pieces
			w.ends = slices.ContainsFunc(last, func(s pageStep) bool { return s.Path == w.path && s.Op != "check" })
		}
	}

	written := writes.changes()
	m.require(written.isPartOf(shown), previewRule, "the page showed %v, and wrote %v", shown, written)
	for _, w := range writes {
		m.require(w.before == tree[w.path], previewRule, "the page has replaced %v at %s unseen", w.before, w.path)
	}
	if sent == len(txns) && !isDisturbed {
		m.require(maps.Equal(written, shown), previewRule, "the page showed %v, and wrote only %v", shown, written)
	}
	return writes
}

func (m *commandModel) transferInPage(user modelUser) {
	j, move := m.anyTransfer(user, oneOf(m, "cp", "mv")), 0
	if j.has("mv") {
		move = 1
	}
	m.passTime(time.Second)
	plan, code := m.getPlan(user, fmt.Sprintf("transfer-plan?from=%s&to=%s&move=%d", j.from, j.to, move))
	if code != http.StatusOK {
		m.require(code < http.StatusInternalServerError, previewRule, "the plan has status %d", code)
		return
	}

	want, tree, txns := j.wanted(m.log), m.log.tree(), []pageTxn{plan.pageTxn}
	maps.DeleteFunc(want, func(file string, state fileState) bool { return state == tree[file] })
	shown := changesOf(txns, tree)
	m.require(maps.Equal(shown, want), previewRule, "the source asks for %v, and the page plans %v", want, shown)
	if len(plan.Files) > 0 {
		j.noteMoves(m.carryOut(m.log.commandFor(user, j.key(), false, j.written()...), txns, 1, j.from, j.to))
	}
}

// statusOfPlan returns the exit status that corresponds to an answer of /v1/undo-plan.
func statusOfPlan(plan pagePlan, code int) int {
	switch {
	case code == http.StatusConflict:
		return statusRefused
	case code == http.StatusNotFound:
		return statusNoFile
	case code == http.StatusGone:
		return statusTooLate
	case code != http.StatusOK:
		return code
	case plan.Changed.Count+plan.Blocked.Count > 0:
		return statusChanged
	case plan.ReadOnly.Count > 0:
		return statusReadOnly
	}
	return 0
}

func (m *commandModel) undoInPage(user modelUser) {
	typed := m.anyUndo(user)
	for typed.author != "" || len(typed.paths) > 1 {
		typed = m.anyUndo(user)
	}
	route := fmt.Sprintf("undo-plan?path=%s&to=%d&change=%d", typed.paths[0], typed.to, typed.change)

	m.repeat(user, typed.paths, func() bool {
		m.passTime(time.Second)
		before, q, now := m.log, typed.resolve(m.log), time.Now()
		cmd := m.log.commandFor(user, q.key(), true, q.paths...)
		cmd.undo = &q
		plan, code := m.getPlan(user, route)
		txns := plan.Transactions

		sent := len(txns)
		if sent > 1 && m.chance(40) { // the user closes the page
			sent = 1 + m.rand.IntN(sent-1)
		}
		var writes writeLog
		if sent > 0 {
			writes = m.carryOut(cmd, txns, sent, typed.paths...)
		}
		m.checkMoves(q, before, now, writes)
		status := statusOfPlan(plan, code)
		if plan.ReadOnly.Count > 0 && q.outcome(before, now).statuses[0] == statusReadOnly {
			status = statusReadOnly // the plan counts a file that cannot move back as changed
		}
		m.checkUndone(q, before, now, runResult{status: status}, changesOf(txns, before.tree()))
		return len(writes) > 0 && !writes.last().ends
	})
}
