package web

import (
	"net/http"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/store"
)

func TestMonitorSeesClientsAndNoFile(t *testing.T) {
	n := newUserNode(t, "")
	for rules, want := range map[string]int{"write /app/**": http.StatusForbidden, "monitor": http.StatusOK} {
		n.setRules(rules)
		for _, address := range []string{"/v1/clients", "/metrics"} {
			assert.Equal(t, want, n.ask(userPassword, "GET", address, "").status, address, rules)
		}
		namesPermission := strings.Contains(n.ask(userPassword, "GET", "/metrics", "").body, "needs the permission monitor")
		assert.Equal(t, want != http.StatusOK, namesPermission)
		isRestricted := strings.Contains(n.ask(userPassword, "GET", "/v1/cluster", "").body, `"restricted":true`)
		assert.Equal(t, want != http.StatusOK, isRestricted)
		for _, address := range []string{"/v1/files/other", "/v1/files/ctl/user/deploy"} {
			assert.Equal(t, http.StatusForbidden, n.ask(userPassword, "GET", address, "").status, address)
		}
	}
}

func TestOwnRules(t *testing.T) {
	n := newUserNode(t, "read /app/**\nnone /app/keys")
	for password, want := range map[string]string{
		userPassword: `{"user":"deploy","rights":"rules","rules":["read /app/**","none /app/keys"]}`,
		"ro":         `{"rights":"reader","rules":[]}`,
		"rw":         `{"rights":"admin","rules":[]}`,
	} {
		assert.Equal(t, want, strings.TrimSpace(n.ask(password, "GET", "/v1/rules", "").body))
	}
}

// The list of sessions offers exactly the ends that the node allows.
func TestListSaysWhichHolderMayBeEnded(t *testing.T) {
	n := newUserNode(t, "write /jobs/**")
	n.commit([]store.Step{{Kind: store.Set, Path: ctl.Format, Value: []byte("4")}}) // so that changes have authors
	for _, write := range [][3]string{
		{"PUT", "/v1/files/ctl/sess/A"}, {"PUT", "/v1/files/jobs/a/A-1?session=A", "A"}, {"PUT", "/v1/files/hidden/a?session=A"},
	} {
		got := n.ask("rw", write[0], write[1], write[2])
		assert.Equal(t, http.StatusOK, got.status, write, got.body)
	}
	mayEnd := func() bool {
		return parseSessionList(t, n.ask(userPassword, "GET", "/v1/sessions", "").body).Locks.List[0].Queue[0].MayEnd
	}
	assert.T(t, !mayEnd())
	got := n.ask(userPassword, "DELETE", "/v1/sessions/A?revoke=1", "")
	assert.Equal(t, http.StatusForbidden, got.status)
	require.Contains(t, got.body, "files that this user may not write")

	n.commit([]store.Step{{Kind: store.Del, Path: "/hidden/a", Rev: store.Clobber}})
	assert.T(t, mayEnd())
	got = n.ask(userPassword, "DELETE", "/v1/files"+ctl.Sessions+"/A?revoke=1", "")
	assert.Equal(t, http.StatusOK, got.status, got.body)
}
