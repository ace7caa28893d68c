package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto"
)

// These tests cover all three ports of a node. They are here because only this module has etcd's
// client.

// startWithUsers starts a node with all ports, and users that may write the keys below /app/.
func startWithUsers(t *testing.T, names ...string) *parentNode {
	t.Helper()
	n := startParent(t, client.Config{Secret: parentSecret}, "-w", "127.0.0.1:0")
	secret, err := rights.NewSecret("1", appSecret)
	assert.Equal(t, nil, err)
	for _, name := range names {
		_, err = n.client.Set(t.Context(), rights.FilePath(name), 0, []byte(secret.String()+"\nwrite /etcd/.app.**"))
		assert.Equal(t, nil, err)
	}
	return n
}

// awaitLog waits until the node's log matches a pattern.
func (n *parentNode) awaitLog(pattern string) {
	n.t.Helper()
	re := regexp.MustCompile(pattern)
	n.await(pattern, func() bool { return re.MatchString(n.Stderr.String()) })
}

// ask sends a request such as "GET /metrics" to the node's page. The test closes the answer.
func (n *parentNode) ask(by http.RoundTripper, user, secret, request, body string) *http.Response {
	n.t.Helper()
	method, path, _ := strings.Cut(request, " /")
	q, err := http.NewRequestWithContext(n.t.Context(), method, n.Node().Web+path, strings.NewReader(body))
	assert.Equal(n.t, nil, err)
	q.SetBasicAuth(user, secret)
	q.Header.Set("Content-Type", "application/json")
	answer, err := by.RoundTrip(q)
	assert.Equal(n.t, nil, err)
	n.t.Cleanup(func() { answer.Body.Close() })
	return answer
}

// connect opens a connection of a user to a port, and returns a function that reads /app/a.
func (n *parentNode) connect(port, user string) (read func() error) {
	t, ctx := n.t, n.t.Context()
	switch port {
	case load.TCP:
		c, err := client.Config{Secret: user + ":" + appSecret, Pinned: true}.Dial(ctx, n.addr)
		assert.Equal(t, nil, err)
		t.Cleanup(func() { c.Close() })
		return func() error {
			_, _, err := c.Get(ctx, "/etcd/.app.a")
			return err
		}
	case load.HTTP:
		own := new(http.Transport)
		return func() error {
			_, err := io.Copy(io.Discard, n.ask(own, user, appSecret, "GET /v1/files/etcd/.app.a", "").Body)
			return err
		}
	}
	c, err := logIn(t, user, appSecret, n.etcdAddr())
	assert.Equal(t, nil, err)
	return func() error {
		_, err := c.Get(ctx, "/app/a")
		return err
	}
}

func TestCarelessClientIsNamedAtEachPort(t *testing.T) {
	testenv.SkipIfRace(t)
	if testing.Short() {
		t.Skip("it has 600 clients")
	}
	t.Parallel()
	for _, port := range []string{load.TCP, load.HTTP, load.Etcd} {
		t.Run(port, func(t *testing.T) {
			t.Parallel()
			n := startWithUsers(t, "polite", "careless")
			for range 200 {
				assert.Equal(t, nil, n.connect(port, "polite")())
			}
			_, err := n.client.Set(t.Context(), "/etcd/.app.a", 0, make([]byte, 50_000))
			assert.Equal(t, nil, err)

			read := n.connect(port, "careless")
			want := regexp.MustCompile(`^USER .*\ncareless +127.0.0.1:\d+ .* 1 +` + port + ` +` + n.addr + `\n`)
			n.await("the careless client in the first line", func() bool {
				for range 50 {
					assert.Equal(t, nil, read())
				}
				cmd := exec.Command("doozer", "-a", n.addr, "clients")
				cmd.Env = append(os.Environ(), "DOOZER_RWSECRET="+parentSecret)
				out, err := cmd.CombinedOutput()
				t.Log(string(out), err)
				return want.Match(out)
			})

			cmd := exec.Command("doozer", "-a", n.addr, "clients", "-sort", "waiting")
			cmd.Env = append(os.Environ(), "DOOZER_RWSECRET="+parentSecret)
			out, err := cmd.Output()
			assert.T(t, regexp.MustCompile(`^USER .* NODES +WAITING\n.* 0\n`).Match(out), string(out), err)
		})
	}
}

func TestHTTPAndEtcdAreCountedAndAudited(t *testing.T) {
	t.Parallel()
	ctx, n := patientContext(t), startWithUsers(t, load.HTTP, load.Etcd)
	status := func(user, secret, request, body string) int {
		return n.ask(new(http.Transport), user, secret, request, body).StatusCode
	}
	assert.Equal(t, []int{200, 200, 200, 403, 403, 403, 401, 401, 400}, []int{
		status("http", appSecret, "PUT /v1/files/etcd/.app.a", "12345"),
		status("http", appSecret, "GET /v1/watch?glob=/etcd/*", ""),
		status("http", appSecret, "POST /v1/sessions?lease=3600", ""),
		status("http", appSecret, "GET /v1/files/pay/get", ""),
		status("http", appSecret, "PUT /v1/files/pay/put", "treasure"),
		status("http", appSecret, "GET /v1/clients", ""),
		status("http", "treasure", "GET /v1/files/a", ""),
		status("treasure", "", "PUT /v1/files/a", ""),
		status("", parentSecret, "GET /v1/clients?by=size", ""),
	})
	n.awaitPage("/metrics", "\ndoozerd_http_received_bytes_total 13\n")
	n.awaitPage("/metrics", "\ndoozerd_refusals_total{port=\"http\"} 5\n")

	c, err := logIn(t, "etcd", appSecret, n.etcdAddr())
	assert.Equal(t, nil, err)
	assert.T(t, (<-c.Watch(ctx, "/app/a", clientv3.WithCreatedNotify())).Created)
	_, err = c.Grant(ctx, 3600)
	assert.Equal(t, nil, err)
	_, err = c.Put(ctx, "/pay/put", "treasure")
	assert.NotEqual(t, nil, err)
	for _, name := range []string{"treasure", "etcd"} {
		post(ctx, t, n.etcdAddr(), "/v3/auth/authenticate", fmt.Sprintf(`{"name":%q,"password":"treasure"}`, name))
	}
	n.awaitPage("/metrics", "\ndoozer_etcd_refusals_total 3\n")

	for _, line := range []string{
		`refused user=http port=http verb="GET /v1/files" path=/pay/get\s`,
		`refused user=http port=http verb="PUT /v1/files" path=/pay/put\s`,
		`login-failed user=http port=http`,
		`refused user=etcd port=etcd verb=/etcdserverpb.KV/Put path=/etcd/.pay.put\s`,
		`login-failed user=etcd port=etcd`,
	} {
		n.awaitLog(`client=127.0.0.1:\d+ .*audit=` + line)
	}
	assert.T(t, !strings.Contains(n.Stderr.String(), "treasure"), n.Stderr.String())

	for _, port := range []string{load.HTTP, load.Etcd} {
		n.await("one watch and one session at "+port, func() bool {
			var list proto.Load
			answer := n.ask(http.DefaultTransport, "", parentSecret, "GET /v1/clients?by=user", "")
			assert.Equal(t, nil, json.NewDecoder(answer.Body).Decode(&list))
			return slices.ContainsFunc(list.Clients, func(r load.Row) bool {
				return r.User == port && slices.Equal(r.Ports, []string{port}) && r.Watches == 1 && r.Sessions == 1
			})
		})
	}
}

// For a read or a watch of the past, the gateway looks for the latest Compact, which rules can hide.
func TestAllowedCallsAreNotAudited(t *testing.T) {
	t.Parallel()
	ctx, n := patientContext(t), startWithUsers(t)
	secret, err := rights.NewSecret("1", appSecret)
	assert.Equal(t, nil, err)
	for user, glob := range map[string]string{"prefix": "/etcd/.app.**", "key": "/etcd/.app.a", "all": "/etcd/**"} {
		setRules(t, n.client, user, secret.String()+"\nwrite "+glob)
		c, err := logIn(t, user, appSecret, n.etcdAddr())
		assert.Equal(t, nil, err)
		first, err := c.Put(ctx, "/app/a", "1")
		assert.Equal(t, nil, err)
		second, err := c.Put(ctx, "/app/a", "2")
		assert.Equal(t, nil, err)

		past := clientv3.WithRev(first.Header.Revision)
		read, err := c.Get(ctx, "/app/a", past)
		assert.T(t, err == nil && string(read.Kvs[0].Value) == "1", user, err)
		assert.NotEqual(t, 0, len((<-c.Watch(ctx, "/app/a", past)).Events), user)
		if user == "all" {
			_, err = c.Compact(ctx, second.Header.Revision)
			assert.Equal(t, nil, err)
			_, err = c.Get(ctx, "/app/a", past)
			assert.Equal(t, rpctypes.ErrCompacted, err)
		}
	}

	n.ask(new(http.Transport), "key", appSecret, "GET /v1/files/last", "") // the log has all lines before this one
	n.awaitLog(`audit=refused .*path=/last`)
	assert.Equal(t, 1, strings.Count(n.Stderr.String(), "audit=refused"), n.Stderr.String())
}
