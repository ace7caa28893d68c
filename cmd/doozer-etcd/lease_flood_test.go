package main

import (
	"errors"
	"testing"

	"github.com/bmizerany/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A user who leaks leases gets etcd's error for a full store, and keeps the leases that it has.
func TestLeakedLeasesAreRefused(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	ctx := patientContext(t)
	uri, admin := startGuarded(t)
	_, err := admin.Set(ctx, "/ctl/quota/.", client.Missing, []byte("1MB"))
	assert.Equal(t, nil, err)
	app, err := logIn(t, "app", appSecret, startServer(t, uri))
	assert.Equal(t, nil, err)
	held, err := app.Grant(ctx, 3600)
	assert.Equal(t, nil, err)
	_, err = app.Put(ctx, "/app/leader", "me", clientv3.WithLease(held.ID))
	assert.Equal(t, nil, err)

	for i := 0; i < 5000 && err == nil; i++ {
		_, err = app.Grant(ctx, 86400)
	}
	assert.T(t, errors.Is(err, rpctypes.ErrNoSpace), err)
	st, err := admin.Status(ctx)
	assert.Equal(t, nil, err)
	assert.T(t, st.Bytes < 1e6 && st.SessionUse != nil && st.SessionUse.User == "app", st.Bytes, st.SessionUse)

	_, err = app.KeepAliveOnce(ctx, held.ID)
	assert.Equal(t, nil, err)
	_, err = app.Revoke(ctx, held.ID)
	assert.Equal(t, nil, err)
}
