package peer

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// One node lists the clients of another one, and names that node once it has ended.
func TestClientsOfAllNodes(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ctx, nodes := t.Context(), guardedCluster(t, 2)
		admin := nodes[0].enter(t, "rw")
		c := nodes[1].enterAsUser(t, setUser(t, admin, "cron", "read /**", "write /app/**"))
		w, err := c.Watch(ctx, "/app/*", 0)
		assert.Equal(t, nil, err)
		defer w.Close()
		for range 100 {
			assert.Equal(t, nil, second(c.Get(ctx, "/app/a")))
		}
		for _, other := range []*client.Client{c, nodes[0].enter(t, "ro")} {
			assert.T(t, errors.Is(first(other.Clients(ctx)), client.ErrPermission))
		}

		list, err := admin.Clients(ctx)
		assert.Equal(t, nil, err)
		top := list.Clients[0]
		assert.Equal(t, []any{"cron", []string{nodes[1].Addr}, int64(1), int64(1), 0},
			[]any{top.User, top.Nodes, top.Conns, top.Watches, len(list.Missing)})
		assert.T(t, min(top.Requests, top.Received, top.Sent, top.Refusals) > 0, top)

		nodes[1].kill(t)
		list, err = admin.Clients(ctx)
		assert.Equal(t, nil, err)
		assert.Equal(t, nodes[1].Addr, list.Missing[0].Addr)
	})
}

func TestAuditLog(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ctx, r := t.Context(), guardedCluster(t, 2)[0]
		admin := r.enter(t, setUser(t, r.enter(t, "rw"), "ann", "admin"))
		c, value := r.enter(t, setUser(t, admin, "intern", "write /web/**")), []byte("treasure")
		assert.Equal(t, nil, first(admin.Set(ctx, "/ctl/quota/web", client.Clobber, []byte("1"))))
		for i, err := range []error{
			second(c.Get(ctx, "/pay/get")),
			first(c.Set(ctx, "/pay/set", client.Clobber, value)),
			first(c.Commit(ctx, new(client.Txn).Set("/web/a", 0, value).Del("/pay/txn", client.Clobber))),
			first(c.Wait(ctx, "/pay/*", 1)),
			first(c.Search(ctx, client.Search{Glob: "/pay/**"})),
			first(c.Set(ctx, "/web/full", client.Clobber, value)),
			c.Access(ctx, "intern:treasure"),
			c.Access(ctx, "treasure:intern"),
			admin.Del(ctx, rights.FilePath("ann"), 1),
		} {
			assert.NotEqual(t, nil, err, i)
		}
		assert.Equal(t, nil, admin.Del(ctx, rights.FilePath("intern"), client.Clobber))
		assert.Equal(t, nil, first(admin.Set(ctx, "/ctl/cal/9", client.Clobber, nil)))

		log := r.logs.String()
		for _, want := range []string{
			`err="permission denied" audit=refused user=intern port=tcp verb=GET path=/pay/get\s`,
			`err=".*" audit=refused user=intern port=tcp verb=\w+ path=/pay/set\s`,
			`err=".*" audit=refused user=intern port=tcp verb=TXN path=/pay/txn\s`,
			`err=".*" audit=refused user=intern port=tcp verb=\w+ path=/pay/\*\s`,
			`err=".*" audit=refused user=intern port=tcp verb=WALK path=/pay/\*\*\s`,
			`err=".*quota.*" audit=refused user=intern port=tcp verb=\w+ path=/web/full\s`,
			`audit=login-failed user=intern port=tcp`,
			`audit=login-failed user="" port=tcp`,
			`audit=user-changed user=ann path=/ctl/user/intern action=add`,
			`audit=user-changed user=ann path=/ctl/user/intern action=delete`,
			`audit=member-changed user=ann path=/ctl/cal/9 action=add`,
			`audit=member-changed user="" path=/ctl/cal/1 .* new=[^"]`,
		} {
			assert.T(t, regexp.MustCompile(`client=\S+ `+want).MatchString(log), want, log)
		}
		assert.Equal(t, 6, strings.Count(log, "audit=refused"), log)
		for _, never := range []string{"treasure", userSecret, hashedSecret(), "/ctl/user/ann action=delete"} {
			assert.T(t, !strings.Contains(log, never), never, log)
		}
	})
}

// A client that sends nothing still counts as a use of its secret, until it disconnects.
func TestOpenUsesOfASecret(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := guardedCluster(t, 2)
		admin := nodes[0].enter(t, "rw")
		spare, err := rights.NewSecret("2", "another long secret of a user")
		assert.Equal(t, nil, err)
		c := nodes[1].enterAsUser(t, setUser(t, admin, "web", spare.String(), "read /app/**"))
		setUser(t, admin, "web", spare.String(), "read /**") // a change of the user keeps the count
		open := func() int64 {
			list, err := admin.Clients(t.Context())
			assert.Equal(t, nil, err)
			assert.Equal(t, 1, len(list.Secrets))
			return list.Secrets[0].Open
		}
		assert.Equal(t, int64(1), open())
		c.Close()
		poll.Until(t, "the secret has no connection", func() bool { return open() == 0 })
	})
}
