package web

import (
	"bufio"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/rights/rightstest"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/store"
)

// userPassword is the secret of all users in these tests.
const userPassword = "a secret of twenty-six letters"

// guardedNode is a node with the secrets "rw" and "ro", for tests of users.
type guardedNode struct {
	t    *testing.T
	node lone
	web  *Server
	url  string

	secret rights.Secret // of the user deploy
}

func newGuardedNode(t *testing.T, st *store.Store) *guardedNode {
	n := &guardedNode{t: t, node: lone{writerOf(t, st)}}
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	n.web, n.url = start(t, Config{Store: st, Node: n.node, Secrets: secrets})
	n.secret, err = rights.NewSecret("1", userPassword)
	assert.Equal(t, nil, err)
	return n
}

// setRules gives rules to the user deploy.
func (n *guardedNode) setRules(rules string) {
	n.t.Helper()
	got := n.ask("rw", "PUT", "/v1/files"+rights.FilePath("deploy"), n.secret.String()+"\n"+rules)
	assert.Equal(n.t, http.StatusOK, got.status, got.body)
}

// ask sends a request with a password, for the user deploy or with a secret of the cluster.
func (n *guardedNode) ask(password, method, address, body string) said {
	n.t.Helper()
	return call(n.t, method, n.url+address, body, "Authorization", basic("deploy", password), "Content-Type",
		"application/json")
}

// TestUserSeesNoHiddenFiles compares the answers to a user with those of a node whose tree never
// had the hidden files.
func TestUserSeesNoHiddenFiles(t *testing.T) {
	modeltest.Run(t, 25, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 2))
		rules := rightstest.RandomRules(r)
		who, err := rights.Parse("deploy", []byte(rules))
		assert.Equal(t, nil, err)
		p := rightstest.NewPair(t, who)
		all, own := newGuardedNode(t, p.All), newGuardedNode(t, p.Own)
		all.setRules(rules)
		own.setRules("") // so that both nodes are at the same revision

		for range 20 {
			p.Commit(rightstest.RandomSteps(r)...)
		}
		for _, address := range readAddresses(p.All.View().Applied()) {
			about := fmt.Sprintf("seed %d: %s\n%s", seed, address, rules)
			got := callDirectly(t, all.web, "GET", address, "", "Authorization", basic("deploy", userPassword))
			want := callDirectly(t, own.web, "GET", address, "", "Authorization", basic("deploy", "ro"))
			if got.status == http.StatusForbidden {
				assert.T(t, showsNothing(want), about, want.body)
				continue
			}
			assert.Equal(t, want.status, got.status, about, got.body)
			assert.Equal(t, want.header.Get("ETag"), got.header.Get("ETag"), about)
			assert.Equal(t, withoutNext(t, want.body), withoutNext(t, got.body), about)
		}
		all.compareWatch(own, fmt.Sprintf("seed %d\n%s", seed, rules))
		compareWrites(t, r, who, all, own)
	})
}

// readAddresses returns requests to all endpoints that read files.
func readAddresses(rev int64) (addresses []string) {
	for _, path := range rightstest.Paths() {
		addresses = append(addresses, "/v1/files"+path, fmt.Sprintf("/v1/files%s?rev=%d", path, rev-9),
			"/v1/files"+path+"?local=1&limit=1")
		if path != "/" {
			addresses = append(addresses, "/v1/locks"+path, "/v1/elections"+path, "/v1/prometheus-sd?dir="+path,
				"/v1/export?path="+path, "/v1/deletion-plan?path="+path)
		}
	}
	for _, glob := range rightstest.Globs() {
		query := url.Values{"glob": {glob}}.Encode()
		addresses = append(addresses, "/v1/walk?"+query, "/v1/walk?limit=2&after=/d1/f1&"+query,
			"/v1/changes?"+query, "/v1/changes?except=/ctl/**&"+query, "/v1/search?text=1&"+query,
			"/v1/changes?text=1&"+query)
	}
	return addresses
}

// showsNothing reports whether an answer names no file.
func showsNothing(got said) bool {
	return got.status == http.StatusNotFound || got.status == http.StatusForbidden ||
		strings.Contains(got.body, `"files":[]`) || strings.Contains(got.body, `"changes":[]`) ||
		strings.Contains(got.body, `"holder":null`) || strings.Contains(got.body, `"leader":null`) || got.body == "[]"
}

// withoutNext removes the field "next" from an answer: after a part of the history, it can also
// announce changes that turn out to be hidden.
func withoutNext(t *testing.T, body string) string {
	var answer map[string]json.RawMessage
	if !strings.HasPrefix(body, `{"rev":`) || json.Unmarshal([]byte(body), &answer) != nil {
		return body
	}
	delete(answer, "next")
	text, err := json.Marshal(answer)
	assert.Equal(t, nil, err)
	return string(text)
}

// compareWatch compares the first events of a watch of all files.
func (n *guardedNode) compareWatch(own *guardedNode, about string) {
	log := own.node.View().Log(compileAll(n.t), store.Glob{}, own.node.View().Applied()+1, 1000, 1000)
	shown := slices.DeleteFunc(log.Events, func(ev store.Event) bool { return ev.Path == rights.FilePath("deploy") })
	read := func(node *guardedNode, password string) (lines []string) {
		resp := get(n.t, node.url+"/v1/watch?rev=1", "Authorization", basic("deploy", password))
		defer resp.Body.Close()
		in := bufio.NewScanner(resp.Body)
		for len(lines) < len(shown) && in.Scan() {
			if strings.HasPrefix(in.Text(), "data: ") {
				lines = append(lines, in.Text())
			}
		}
		return lines
	}
	assert.Equal(n.t, read(own, "ro"), read(n, userPassword), about)
}

func compileAll(t *testing.T) store.Glob {
	g, err := store.CompileGlob("/**")
	assert.Equal(t, nil, err)
	return g
}

// compareWrites sends writes as the user, and those that its rules allow also to the other node.
func compareWrites(t *testing.T, r *rand.Rand, who *rights.User, all, own *guardedNode) {
	files := rightstest.Files()
	for i := range 20 {
		path, before := files[r.IntN(len(files))], all.node.View().Applied()
		method, address, body := "PUT", "/v1/files"+path, fmt.Sprint(i)
		switch r.IntN(3) {
		case 0:
			method, body = "DELETE", ""
		case 1:
			method, address = "POST", "/v1/txn"
			op := []string{"set", "set-persistent"}[r.IntN(2)]
			body = fmt.Sprintf(`{"steps":[{"op":%q,"path":%q,"rev":-1,"value":"%d"}]}`, op, path, i)
		}

		about := fmt.Sprintf("%s %s\n%s", method, path, who.Text())
		got := all.ask(userPassword, method, address, body)
		if ok, _ := who.May(rights.Write, path); !ok {
			assert.Equal(t, http.StatusForbidden, got.status, about, got.body)
			assert.Equal(t, before, all.node.View().Applied(), about)
			continue
		}
		want := own.ask("rw", method, address, body)
		assert.Equal(t, want.status, got.status, about)
		assert.Equal(t, want.body, got.body, about)
	}
}

// newUserNode returns a node with files, and the user deploy with rules.
func newUserNode(t *testing.T, rules string) *guardedNode {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	n := newGuardedNode(t, st)
	for _, path := range []string{"/app/port", "/app/keys/tls", "/other"} {
		assert.Equal(t, http.StatusOK, n.ask("rw", "PUT", "/v1/files"+path, "1").status)
	}
	n.setRules(rules)
	return n
}

// A user presents its own secret. A secret of the cluster works with any name, also with that of a
// user.
func TestUsersPasswords(t *testing.T) {
	n := newUserNode(t, "read /app/**")
	for _, c := range []struct {
		name, password string
		status         int
	}{
		{"deploy", userPassword, 200},
		{"", "deploy:" + userPassword, 200},
		{"deploy", "rw", 200},
		{"deploy", "ro", 200},
		{"other", "ro", 200},
		{"other", userPassword, 401},
		{"", userPassword, 401},
		{"deploy", "", 401},
		{"deploy", userPassword + " ", 401},
	} {
		got := call(t, "GET", n.url+"/v1/files/app/port", "", "Authorization", basic(c.name, c.password))
		assert.Equal(t, c.status, got.status, c, got.body)
	}
}

// Answers about the whole tree are for users that may read it. They would tell others how large
// hidden files are.
func TestWholeTreeIsForItsReaders(t *testing.T) {
	n := newUserNode(t, "read /app/**")
	metrics := func() int { return get(t, n.url+"/metrics", "Authorization", basic("deploy", userPassword)).StatusCode }
	stats := func() string { return n.ask(userPassword, "GET", "/v1/stats", "").body }
	n.web.stats.addSample(sample{Writes: 7})
	assert.Equal(t, `{"every_ms":1000,"samples":[]}`, stats())
	assert.Equal(t, http.StatusForbidden, metrics())
	assert.Equal(t, http.StatusOK, n.ask(userPassword, "GET", "/v1/cluster", "").status)
	n.setRules("read /**")
	assert.Equal(t, http.StatusOK, metrics())
	assert.T(t, strings.Contains(stats(), `"writes":7`), stats())
}

func TestAccessOfUsers(t *testing.T) {
	n := newUserNode(t, "write /app/**\nread /app/keys/**")
	assert.Equal(t, `{"path":"/app/port","user":"deploy","read":true,"write":true}`,
		n.ask(userPassword, "GET", "/v1/access?path=/app/port", "").body)
	assert.Equal(t, `{"path":"/app/keys/x","user":"deploy","read":true,"write":false}`,
		n.ask(userPassword, "GET", "/v1/access?path=/app/keys/x", "").body)
	assert.Equal(t, `{"path":"/other","read":true,"write":false}`,
		n.ask("ro", "GET", "/v1/access?path=/other", "").body)
}

// A transaction names the step that the rules do not allow, and writes nothing. The author of a
// change is the user.
func TestWritesOfUsers(t *testing.T) {
	n := newUserNode(t, "write /app/**")
	assert.Equal(t, http.StatusOK, n.ask("rw", "PUT", "/v1/files/ctl/format", "1").status)
	got := n.ask(userPassword, "POST", "/v1/txn",
		`{"steps":[{"op":"set","path":"/app/port","rev":-1,"value":"2"},{"op":"set","path":"/other","rev":-1,"value":"2"}]}`)
	assert.Equal(t, `{"error":"OTHER","detail":"step 2: permission denied","reason":"PERMISSION_DENIED"}`, got.body)
	assert.Equal(t, http.StatusForbidden, got.status)
	assert.Equal(t, "1", n.ask("ro", "GET", "/v1/files/app/port", "").body)
	assert.Equal(t, http.StatusOK, n.ask(userPassword, "PUT", "/v1/files/app/port", "2").status)
	assert.T(t, strings.Contains(n.ask("ro", "GET", "/v1/changes?glob=/app/port&limit=1", "").body,
		`"by":"deploy@127.0.0.1"`))
	n.setRules("read /app/**")
	assert.Equal(t, http.StatusForbidden, n.ask(userPassword, "PUT", "/v1/files/app/port", "3").status)
}

// A user may delete a directory only if it may write everything in it.
func TestUserDeletesDirectory(t *testing.T) {
	n := newUserNode(t, "write /app/**")
	for _, path := range []string{"ctl/format", "app/a/1", "app/b", "other"} {
		assert.Equal(t, http.StatusOK, n.ask("rw", "PUT", "/v1/files/"+path, "1").status)
	}
	assert.Equal(t, http.StatusForbidden, n.ask(userPassword, "DELETE", "/v1/files/other?recurse=1", "").status)
	n.setRules("write /app/**\nread /app/b")
	assert.Equal(t, http.StatusForbidden, n.ask(userPassword, "DELETE", "/v1/files/app?recurse=1", "").status)
	assert.Equal(t, "1", n.ask("ro", "GET", "/v1/files/app/a/1", "").body)
	n.setRules("write /app/**")
	got := n.ask(userPassword, "DELETE", "/v1/files/app?recurse=1", "")
	assert.T(t, strings.HasSuffix(got.body, `"files":4}`), got.body)
	assert.Equal(t, http.StatusNotFound, n.ask("ro", "GET", "/v1/files/app", "").status)
}

// A user may take the locks that it may write, and learns nothing about others.
func TestLocksOfUsers(t *testing.T) {
	n := newUserNode(t, "write /locks/app/**")
	var s session
	assert.Equal(t, nil, json.Unmarshal([]byte(n.ask(userPassword, "POST", "/v1/sessions", "").body), &s))
	assert.Equal(t, http.StatusOK, n.ask(userPassword, "POST", "/v1/locks/locks/app/a?session="+s.Name, "").status)
	for _, lock := range []string{"/locks/other", "/other"} {
		assert.Equal(t, http.StatusForbidden,
			n.ask(userPassword, "POST", "/v1/locks"+lock+"?session="+s.Name, "").status)
		assert.Equal(t, http.StatusForbidden, n.ask(userPassword, "GET", "/v1/locks"+lock, "").status)
	}
	assert.Equal(t, http.StatusOK, n.ask(userPassword, "PUT", "/v1/sessions/"+s.Name, "").status)
}

// The rules can change while a request waits for a lock. Its answer follows the new ones. No answer
// counts hidden places.
func TestWaitForLockFollowsTheRules(t *testing.T) {
	const rules = "write /locks/**\nnone /locks/a/hidden"
	n := newUserNode(t, rules)
	assert.Equal(t, http.StatusOK, n.ask("rw", "PUT", "/v1/files/locks/a/hidden", "1").status)
	var s session
	assert.Equal(t, nil, json.Unmarshal([]byte(n.ask(userPassword, "POST", "/v1/sessions", "").body), &s))
	var state lockState
	got := n.ask(userPassword, "POST", "/v1/locks/locks/a?wait=1&session="+s.Name, "")
	assert.Equal(t, nil, json.Unmarshal([]byte(got.body), &state))
	assert.Equal(t, http.StatusAccepted, got.status)
	assert.Equal(t, lockState{Path: "/locks/a", Token: state.Token}, state)

	answer := make(chan said)
	for _, c := range []struct{ method, query, change string }{
		{"POST", "session=" + s.Name, "DELETE"}, // the session would have the lock
		{"GET", fmt.Sprint("token=", state.Token), "PUT"},
	} {
		n.setRules(rules)
		go func() { answer <- n.ask(userPassword, c.method, "/v1/locks/locks/a?wait=50&"+c.query, "") }()
		waitForWaiter(t, n.web)
		n.setRules("write /other")
		assert.Equal(t, http.StatusOK, n.ask("rw", c.change, "/v1/files/locks/a/hidden", "").status)
		assert.Equal(t, http.StatusForbidden, (<-answer).status, c)
	}
}

// A watch that can show nothing more ends with a denial.
func TestWatchEndsWithItsLastPermission(t *testing.T) {
	n := newUserNode(t, "read /app/**")
	resp := get(t, n.url+"/v1/watch?glob=/app/**", "Authorization", basic("deploy", userPassword))
	defer resp.Body.Close()
	in := bufio.NewScanner(resp.Body)
	next := func() string {
		for in.Scan() {
			if strings.HasPrefix(in.Text(), "data: ") {
				return in.Text()
			}
		}
		return "the end"
	}

	n.ask("rw", "PUT", "/v1/files/app/keys/tls", "2")
	assert.T(t, strings.Contains(next(), "/app/keys/tls"))
	n.setRules("read /other")
	assert.Equal(t, `data: {"error":"OTHER","detail":"permission denied","reason":"PERMISSION_DENIED"}`, next())
	assert.Equal(t, "the end", next())
}

// A watch ends when its user may read other files, also if it was disconnected.
func TestWatchUntilRightsChange(t *testing.T) {
	n := newUserNode(t, "read /app/**")
	header := []string{"Authorization", basic("deploy", userPassword)}
	next := watch(t, n.url, "?glob=/app/**", header...)
	n.setRules("write /app/**\nread /other")
	n.ask("rw", "PUT", "/v1/files/app/port", "2")
	last := next()
	assert.Equal(t, "set", last.kind)

	n.setRules("read /app/port")
	n.ask("rw", "PUT", "/v1/files/app/port", "3")
	const ended = `{"error":"TOO_LATE","detail":"the rights of the user have changed","reason":"RIGHTS_CHANGED"}`
	assert.Equal(t, ended, next().data)
	refused := call(t, "GET", n.url+"/v1/watch?glob=/app/**", "", append(header, "Last-Event-ID", last.id)...)
	assert.Equal(t, http.StatusGone, refused.status)
	assert.Equal(t, ended, refused.body)

	next = watch(t, n.url, fmt.Sprint("?glob=/app/**&rev=", n.node.View().Applied()), header...)
	assert.Equal(t, "set", next().kind)
}

// TestWatchesWhileRulesChange changes the right to write while a watch sends transactions, and breaks its
// connection again and again. The client receives each change that it may see once.
func TestWatchesWhileRulesChange(t *testing.T) {
	modeltest.Run(t, 4, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 9))
		own := []string{"read /*/**", "read /d1/**", "read /*/**\nnone /d1/**", "read /*/f1"}[seed%4] + "\nread /d3/last"
		n := newUserNode(t, own)
		before := n.node.View().Applied()
		for range 2000 {
			n.commit(rightstest.RandomSteps(r))
		}

		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for i := range 200 {
				n.setRules(strings.ReplaceAll(own, "read", []string{"read", "write"}[i%2]))
			}
			n.commit([]store.Step{{Kind: store.Set, Path: "/d3/last", Rev: store.Clobber}})
		}()

		lengths := rand.New(rand.NewPCG(seed, 10))
		var parts [][]store.Event
		for last, id := "", fmt.Sprint(before); last != "/d3/last"; {
			var part []store.Event
			part, id = n.readWatch(id, 1+lengths.IntN(200))
			parts = append(parts, part)
			last = part[len(part)-1].Path
		}

		<-ended
		if err := rightstest.CheckWatch(n.node.Store, "deploy", "/**", before+1, n.node.View().Applied(), parts...); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	})
}

// commit applies a transaction.
func (n *guardedNode) commit(steps []store.Step) {
	m, err := store.EncodeTxn(steps)
	assert.Equal(n.t, nil, err)
	_, err = apitest.Write(n.t.Context(), n.node, m)
	assert.Equal(n.t, nil, err)
}

// readWatch receives some of the changes after an event id, and returns the id of the last one.
func (n *guardedNode) readWatch(id string, most int) (part []store.Event, last string) {
	resp := get(n.t, n.url+"/v1/watch", "Authorization", basic("deploy", userPassword), "Last-Event-ID", id)
	defer resp.Body.Close()
	in := reader{in: bufio.NewReader(resp.Body)}
	for len(part) < most && (len(part) == 0 || part[len(part)-1].Path != "/d3/last") {
		ev, err := in.next()
		assert.Equal(n.t, nil, err)
		if ev.data == "" {
			continue
		}
		var c change
		assert.Equal(n.t, nil, json.Unmarshal([]byte(ev.data), &c))
		part, last = append(part, store.Event{Path: c.Path, Seqn: c.Rev, More: c.More}), ev.id
	}
	return part, last
}

// The page of a user shows the visible files, and follows the rules.
func TestPageOfUser(t *testing.T) {
	n := newUserNode(t, "read /app/port")
	p := open(t, n.url, "", "Authorization", basic("deploy", userPassword))
	defer p.close()
	until := func(want ...string) {
		t.Helper()
		for {
			assert.Equal(t, nil, p.commit())
			shown := slices.DeleteFunc(slices.Collect(maps.Keys(p.tree)), func(path string) bool {
				return strings.HasPrefix(path, "/ctl/")
			})
			if slices.Sort(shown); slices.Equal(shown, want) {
				return
			}
		}
	}

	until("/app/port")
	n.setRules("read /app/**")
	until("/app/keys/tls", "/app/port")
	n.setRules("read /other")
	until("/other")
}

// A watch outlasts its request's handler, and counts as a use of its secret until it ends.
func TestWatchHoldsItsSecret(t *testing.T) {
	n := newUserNode(t, "")
	spare, err := rights.NewSecret("2", "another secret of the user deploy")
	assert.Equal(t, nil, err)
	n.setRules(spare.String() + "\nwrite /app/**")

	watch := get(t, n.url+"/v1/watch?glob=/app/**", "Authorization", basic("deploy", userPassword))
	defer watch.Body.Close()
	assert.Equal(t, http.StatusOK, watch.StatusCode)
	assert.Equal(t, http.StatusOK, n.ask(userPassword, "PUT", "/v1/files/app/port", "80").status)

	open := func() int64 { return n.node.Users().SecretUses()[0].Open }
	poll.Until(t, "only the watch uses the secret", func() bool { return open() == 1 })
	watch.Body.Close()
	poll.Until(t, "nothing uses the secret", func() bool { return open() == 0 })
}
