package undocmd

import (
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// dialWithRules starts a node, and connects to it as a user. It counts the lines of the audit log.
func dialWithRules(t *testing.T, rules string, refusals *atomic.Int32) (*fakenode.Node, *client.Client) {
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	audited := &apitest.Node{AuditLog: &audit.Log{Warn: func(string, ...any) { refusals.Add(1) }}}
	n, end, err := fakenode.ServeAt(l, server.Config{Store: st, Secrets: secrets, Node: audited})
	assert.Equal(t, nil, err)
	t.Cleanup(end)

	plain := strings.Repeat("x", rights.MinSecret)
	secret, err := rights.NewSecret("1", plain)
	assert.Equal(t, nil, err)
	n.Do(func() { err = n.Write(rights.FilePath("u"), secret.String()+"\n"+rules) })
	assert.Equal(t, nil, err)

	c, err := client.Config{Secret: "u:" + plain}.Dial(t.Context(), l.Addr().String())
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	return n, c
}

func TestReadOnlyFilesAreFoundInLots(t *testing.T) {
	for _, tc := range []struct {
		rules              string
		isPreview          bool
		writable, requests int
	}{
		{"write /d/**", true, 60, 2},
		{"write /d/*/a", true, 30, 2},
		{"write /d/*/a", false, 30, 31},
		{"read /d/**\nwrite /elsewhere", true, 0, 2},
		{"read /d/**", true, 0, 0}, // the server refuses these by itself
	} {
		n, c := dialWithRules(t, tc.rules, new(atomic.Int32))
		var p undo.Plan
		for i := range 60 {
			p.Changes = append(p.Changes, undo.Change{Path: fmt.Sprintf("/d/%d/%c", i/2, 'a'+i%2)})
		}

		assert.Equal(t, nil, dropReadOnly(t.Context(), c, &p, tc.isPreview), tc)
		assert.Equal(t, tc.writable, len(p.Changes), tc)
		assert.Equal(t, min(tc.writable, 30), strings.Count(fmt.Sprint(pathsOf(p.Changes)), "/a"), tc)
		var requests int
		n.Do(func() { requests = n.Writes() })
		assert.Equal(t, tc.requests, requests, tc)
	}
}

func TestDeniedPreviewIsNoRefusal(t *testing.T) {
	for _, rules := range []string{"read /d/**", "read /d/**\nwrite /elsewhere"} {
		for isPreview, want := range map[bool]int32{true: 0, false: 2} {
			var refusals atomic.Int32
			_, c := dialWithRules(t, rules, &refusals)
			p := undo.Plan{Changes: []undo.Change{{Path: "/d/a"}}}

			denied, err := findDenied(t.Context(), c, p.Changes, isPreview)
			assert.Equal(t, []any{"/d/a", nil}, []any{denied, err})
			assert.Equal(t, nil, dropReadOnly(t.Context(), c, &p, isPreview))
			assert.Equal(t, want, refusals.Load(), rules)
		}
	}
}
