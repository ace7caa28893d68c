package api_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
	"github.com/ha/doozer/web"
)

type step struct {
	op, path string
	rev      int64
	value    string
}

// write is a transaction as a client sends it to either port.
type write struct {
	steps             []step
	asUser            bool // the user "app" sends it, who may write below /app
	reason, note, tag string
	durable           bool
	id                string
	stamp             []byte
	holder            proto.Request_Holder
}

const (
	password = "the-password-of-the-user-app"
	writeID  = "0123456789abcdef"
	session  = ctl.Sessions + "/s"
)

func set(path string) step         { return step{"set", path, store.Clobber, "v"} }
func check(path string) step       { return step{"check", path, store.Clobber, ""} }
func only(steps ...step) write     { return write{steps: steps} }
func (w write) ofUser() write      { w.asUser = true; return w }
func (w write) toDisk() write      { w.durable = true; return w }
func (w write) withID() write      { w.id = writeID; return w }
func (w write) why(s string) write { w.reason = s; return w }

// Each write gets the same proposal, answer, stored fields and audit line over TCP and over HTTP.
func TestWritesMeanTheSameAtBothPorts(t *testing.T) {
	const (
		by        = "by 127.0.0.1"
		late      = "OTHER NOT_DURABLE"
		denied    = "OTHER PERMISSION_DENIED step 1: permission denied"
		hasNoDisk = "OTHER NO_JOURNALS"
	)
	half := strings.Repeat("x", store.MaxValue/2+1)
	deleteDir := step{"del-range", "/app/dir", store.Clobber, ""}
	preview := []step{{"del", "/other", rights.PreviewRev, ""}, {"check", ctl.Users, math.MaxInt64, ""}}

	for name, c := range map[string]struct {
		mode   string // the value of ctl.Durable in a cluster whose journals save nothing; "": no journals
		writes []write
		want   string // describes the last write
	}{
		"set":          {writes: []write{only(set("/app/a"))}, want: "ok; " + by},
		"set of user":  {writes: []write{only(set("/app/a")).ofUser()}, want: "ok; by app@127.0.0.1"},
		"two sets":     {writes: []write{only(set("/app/a"), set("/app/b"))}, want: "ok; " + by + "; " + by},
		"no steps":     {writes: []write{only()}, want: "OTHER a transaction has 1 to 512 steps"},
		"mismatch":     {writes: []write{only(step{"set", "/app/old", 0, ""})}, want: "REV_MISMATCH step 1"},
		"second fails": {writes: []write{only(set("/app/a"), check("/none"))}, want: "REV_MISMATCH step 2"},
		"directory":    {writes: []write{only(set("/app/dir"))}, want: "ISDIR step 1"},

		"large value": {
			writes: []write{only(step{"set", "/a", -1, half + half})}, want: "OTHER VALUE_TOO_LARGE value too large",
		},
		"large sum": {
			writes: []write{only(step{"set", "/a", -1, half}, step{"set", "/b", -1, half})},
			want:   "OTHER VALUE_TOO_LARGE value too large",
		},

		"reason": {writes: []write{only(set("/app/a")).why("why")}, want: "ok; reason kept; " + by + " for why"},
		"reason of a range": {
			writes: []write{only(deleteDir).why("why")}, want: "ok; reason kept; " + by + " for why; " + by,
		},
		"the step of a reason has no number": {
			writes: []write{only(deleteDir, check("/none")).why("why")}, want: "REV_MISMATCH step 2",
		},
		"note and tag": {
			writes: []write{{steps: []step{set("/app/a"), deleteDir}, note: "N", tag: "T"}},
			want:   "ok; " + by + " note N tag T; " + by + " tag T; " + by + " tag T",
		},

		"denied":  {writes: []write{only(set("/other")).ofUser()}, want: denied + "; audit /other"},
		"preview": {writes: []write{only(preview...).ofUser()}, want: denied + ": also steps 2"},

		"id":       {writes: []write{only(set("/app/a")).withID()}, want: "ok; recorded; " + by},
		"repeated": {writes: []write{only(step{"set", "/app/a", 0, ""}).withID(), {}}, want: "ok; recorded; " + by},
		"repeated failure": {
			writes: []write{only(step{"set", "/app/old", 0, ""}).withID(), {}}, want: "REV_MISMATCH step 1; recorded",
		},
		"stale stamp": {
			writes: []write{{steps: []step{set("/app/a")}, id: writeID, stamp: make([]byte, store.StampLen)}},
			want:   "OTHER STALE_STAMP",
		},

		"renewal":                {writes: []write{only(check(session), set(session))}, want: "ok; renews; " + by},
		"new session":            {writes: []write{only(check("/app/old"), set(session+"2"))}, want: "ok; " + by},
		"plain set of a session": {writes: []write{only(set(session))}, want: "ok; " + by},
		"end of a session":       {writes: []write{only(check(session), step{"del", session, -1, ""})}, want: "ok; " + by},
		"renewal with more": {
			writes: []write{only(check(session), set(session), set("/app/a"))}, want: "ok; " + by + "; " + by,
		},

		"durable without journals": {writes: []write{only(set("/app/a")).toDisk()}, want: hasNoDisk},
		"durable mode":             {mode: ctl.DurableOn, writes: []write{only(set("/app/a"))}, want: late + "; " + by},
		"fast mode":                {mode: ctl.DurableOffNow, writes: []write{only(set("/app/a"))}, want: "ok; " + by},
		"durable in the fast mode": {
			mode: ctl.DurableOffNow, writes: []write{only(set("/app/a")).toDisk()}, want: late + "; " + by,
		},
		"a renewal waits for no disk": {
			mode: ctl.DurableOn, writes: []write{only(check(session), set(session))}, want: "ok; renews; " + by,
		},
	} {
		t.Run(name, func(t *testing.T) {
			var mutations [2][]byte
			for i, send := range []func(*testing.T, *recorder, write) answer{sendOverTCP, sendOverHTTP} {
				n, last, got := newRecorder(t, c.mode), write{}, answer{}
				before := n.Tree.View().Applied()
				stamp, _ := n.Tree.View().Stamp()
				for k, w := range c.writes {
					if k == 0 || w.steps != nil { // a later write without steps repeats the one before
						last = w
					}
					if last.id != "" && last.stamp == nil {
						last.stamp = stamp.Append(nil)
					}
					got = send(t, n, last)
				}
				assert.Equal(t, c.want, n.describe(got, before), []string{"TCP", "HTTP"}[i])
				mutations[i] = n.last.Mutation
			}
			assert.T(t, bytes.Equal(mutations[0], mutations[1]), "the ports have proposed different mutations")
		})
	}
}

// recorder is a node that remembers the latest proposal, and the paths in its audit log.
type recorder struct {
	*apitest.Node
	secrets *access.Secrets

	mu      sync.Mutex
	last    api.Proposal
	audited []string
	rival   []byte // a mutation that is applied between the next write's plan and its proposal
}

func newRecorder(t *testing.T, mode string) *recorder {
	tree, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	n := &recorder{Node: &apitest.Node{Tree: tree, Clock: func() time.Time { return time.Unix(1_800_000_000, 0) }}}
	n.secrets, err = access.New("rw", "ro")
	assert.Equal(t, nil, err)
	n.AuditLog = &audit.Log{Warn: func(_ string, args ...any) {
		n.mu.Lock()
		defer n.mu.Unlock()
		for i := 0; i+1 < len(args); i += 2 {
			if args[i] == "path" {
				n.audited = append(n.audited, fmt.Sprint("audit ", args[i+1]))
			}
		}
	}}

	secret, err := rights.NewSecret("1", password)
	assert.Equal(t, nil, err)
	files := []string{
		ctl.Format, strconv.Itoa(store.Format), rights.FilePath("app"), secret.String() + "\nwrite /app/**\n", session, "",
		"/app/old", "", "/app/dir/x", "", "/app/dir/y", "",
	}
	if mode != "" {
		n.Disks = durable.New(tree, func(store.View) durable.Rule { return func(map[string]int64) int64 { return 0 } })
		n.Disks.WriteLimit = time.Millisecond
		files = append(files, ctl.Durable, mode, ctl.Journals, "J")
	}
	for i := 0; i < len(files); i += 2 {
		m, err := store.EncodeSet(files[i], []byte(files[i+1]), store.Clobber)
		assert.Equal(t, nil, err)
		_, results := n.Append(m)
		assert.Equal(t, nil, results[0])
	}
	return n
}

func (n *recorder) Propose(ps []api.Proposal) {
	n.mu.Lock()
	n.last = ps[0]
	rival := n.rival
	n.rival = nil
	n.mu.Unlock()
	if rival != nil {
		n.Append(rival)
	}
	n.Node.Propose(ps)
}

// answer is the part of a response that both ports have.
type answer struct {
	code, reason, detail string
	reasonKept, recorded bool
	lockWaitMS           int64
}

// describe returns an answer, what the node has seen of the write, and the fields of the changes after a
// revision.
func (n *recorder) describe(a answer, before int64) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if a.reason != "" && a.reason != string(proto.ReasonDenied) && a.reason != string(proto.ReasonValueTooLarge) {
		a.detail = "" // it is a long sentence, and the reason stands for it
	}
	facts := []string{strings.Join(strings.Fields(cmp.Or(a.code, "ok")+" "+a.reason+" "+a.detail), " ")}
	for _, fact := range []struct {
		holds bool
		text  string
	}{{a.reasonKept, "reason kept"}, {a.recorded, "recorded"}, {n.last.Renews, "renews"}} {
		if fact.holds {
			facts = append(facts, fact.text)
		}
	}

	for _, path := range []string{session, session + "2", "/app/a", "/app/b"} {
		if f, ok := n.Tree.View().File(path); ok && f.Rev > before {
			facts = append(facts, describeFields(f.Fields))
		}
	}
	for ev := range n.Tree.View().ChangesAt(before + 1) {
		if ev.Del && !strings.HasPrefix(ev.Path, ctl.Dir) || ev.Del && ev.Path == session {
			facts = append(facts, describeFields(ev.Fields))
		}
	}
	return strings.Join(append(facts, n.audited...), "; ")
}

func describeFields(fields []byte) string {
	text := "by " + origin.Of(fields).Author
	for _, part := range [][2]string{
		{"for", origin.Reason(fields)}, {"note", string(origin.Note(fields))}, {"tag", string(origin.Tag(fields))},
	} {
		if part[1] != "" {
			text += " " + part[0] + " " + part[1]
		}
	}
	return text
}

func (w write) secret() string {
	if w.asUser {
		return "app:" + password
	}
	return "rw"
}

func sendOverTCP(t *testing.T, n *recorder, w write) answer {
	s, err := server.New(server.Config{Node: n, Store: n.Tree, Secrets: n.secrets, Log: slog.New(slog.DiscardHandler)})
	assert.Equal(t, nil, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	go s.Serve(l)
	defer s.Shutdown(context.Background())
	c, err := net.Dial("tcp", l.Addr().String())
	assert.Equal(t, nil, err)
	defer c.Close()
	ask := func(rq *proto.Request) *proto.Response {
		_, err := c.Write(proto.AppendFrame(nil, rq))
		assert.Equal(t, nil, err)
		var size uint32
		assert.Equal(t, nil, binary.Read(c, binary.BigEndian, &size))
		frame, r := make([]byte, size), new(proto.Response)
		_, err = io.ReadFull(c, frame)
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, r.UnmarshalVT(frame))
		return r
	}
	assert.T(t, ask(&proto.Request{Verb: proto.Request_ACCESS.Enum(), Value: []byte(w.secret())}).ErrCode == nil)

	rq := &proto.Request{
		Holder: &w.holder,
		Verb:   proto.Request_COMMIT.Enum(), Durable: &w.durable, Reason: []byte(w.reason), CommandTag: []byte(w.tag),
	}
	if w.id != "" {
		rq.Id, rq.Stamp = []byte(w.id), w.stamp
	}
	for _, s := range w.steps {
		kind := proto.Step_Kind(proto.Step_Kind_value[strings.ToUpper(strings.ReplaceAll(s.op, "-", "_"))])
		rq.Steps = append(rq.Steps,
			&proto.Step{Kind: &kind, Path: &s.path, Rev: &s.rev, Value: []byte(s.value), Note: []byte(w.note)})
	}
	r := ask(rq)
	a := answer{
		reason: r.GetReason(), detail: r.GetErrDetail(), recorded: r.GetRecorded(), lockWaitMS: r.GetLifetime(),
		reasonKept: r.GetFlags()&int32(proto.Response_REASON_KEPT) != 0,
	}
	if r.ErrCode != nil {
		a.code = r.ErrCode.String()
	}
	return a
}

func sendOverHTTP(t *testing.T, n *recorder, w write) answer {
	s, err := web.New(web.Config{Node: n, Store: n.Tree, Secrets: n.secrets})
	assert.Equal(t, nil, err)
	steps := []map[string]any{}
	for _, s := range w.steps {
		steps = append(steps, map[string]any{"op": s.op, "path": s.path, "rev": s.rev})
		if s.op == "set" {
			steps[len(steps)-1]["value"] = s.value
		}
	}
	body, err := json.Marshal(map[string]any{"steps": steps})
	assert.Equal(t, nil, err)
	query := url.Values{"durable": {strconv.FormatBool(w.durable)}}
	if w.id != "" {
		query["id"], query["stamp"] = []string{w.id}, []string{hex.EncodeToString(w.stamp)}
	}

	switch w.holder {
	case proto.Request_RUNS:
		query.Set("revoke", "1")
	case proto.Request_STOPPED:
		query.Set("now", "1")
	}

	rq := httptest.NewRequest("POST", "http://localhost/v1/txn?"+query.Encode(), bytes.NewReader(body))
	rq.RemoteAddr = "127.0.0.1:1"
	rq.SetBasicAuth("", w.secret())
	rq.Header.Set("Content-Type", "application/json")
	rq.Header.Set("Doozer-Reason", url.PathEscape(w.reason))
	rq.Header.Set("Doozer-Note", base64.StdEncoding.EncodeToString([]byte(w.note)))
	rq.Header.Set("Doozer-Tag", base64.StdEncoding.EncodeToString([]byte(w.tag)))
	if w.holder == proto.Request_SELF_HOLDS {
		rq.Header.Set("Doozer-Holder", "self")
	}
	r := httptest.NewRecorder()
	s.ServeHTTP(r, rq)

	var problem struct {
		Error, Reason, Detail string
		LockWaitMS            int64 `json:"lock_wait_ms"`
	}
	assert.Equal(t, nil, json.Unmarshal(r.Body.Bytes(), &problem))
	return answer{
		code: problem.Error, reason: problem.Reason, detail: problem.Detail, lockWaitMS: problem.LockWaitMS,
		reasonKept: r.Header().Get("Doozer-Reason-Kept") != "", recorded: r.Header().Get("Doozer-Recorded") != "",
	}
}
