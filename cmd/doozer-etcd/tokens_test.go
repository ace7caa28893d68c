package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/etcdchild"
)

func TestTokens(t *testing.T) {
	key := func(secret string) tokenKeys {
		k, err := newTokenKeys(secret, "")
		assert.Equal(t, nil, err)
		return k
	}

	now := time.Now()
	token := key("s").newToken("ann:secret", now.Add(time.Minute))
	credential, ok := key("s").open(token, now)
	assert.T(t, ok)
	assert.Equal(t, "ann:secret", credential)
	for _, c := range []struct {
		key   tokenKeys
		token string
		now   time.Time
	}{
		{key("s"), token, now.Add(time.Minute)},
		{key("other"), token, now},
		{key(""), key("").newToken("ann:secret", now.Add(time.Minute)), now},
		{key("s"), token[1:], now},
		{key("s"), token + "." + strings.Repeat("A", 1000), now},
		{key("s"), "", now},
		{key("s"), "ann:secret", now},
	} {
		_, ok := c.key.open(c.token, c.now)
		assert.T(t, !ok, c.token)
	}
}

// Gateways that are one restart apart accept each other's tokens.
func TestTokensDuringRotation(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	_, node := startNodeIn(t, append(os.Environ(), "DOOZER_RWSECRET=new", "DOOZER_RWSECRET_OLD=old"))
	admin, err := client.Config{Secret: "new"}.Dial(ctx, node)
	assert.Equal(t, nil, err)
	defer admin.Close()
	setUser(t, admin, appSecret)

	var gateways []string
	for _, s := range []etcdchild.Settings{{Secret: "old"}, {Secret: "new", OldSecret: "old"}, {Secret: "new"}} {
		addr, _ := startWith(t, node, &options{dir: "/etcd", usersOnly: true, parent: &parent{Settings: s}})
		gateways = append(gateways, addr)
	}
	tokenOf := func(addr string) string {
		a, err := dialClient(t, addr).Authenticate(ctx, "app", appSecret)
		assert.Equal(t, nil, err)
		return a.Token
	}
	for i, issuer := range gateways {
		withToken := metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, tokenOf(issuer))
		for j, addr := range gateways {
			kv := pb.NewKVClient(dialClient(t, addr).ActiveConnection())
			_, err := kv.Put(withToken, &pb.PutRequest{Key: []byte("/app/a")})
			assert.Equal(t, max(i-j, j-i) <= 1, err == nil, i, j, err)
		}
	}
}
