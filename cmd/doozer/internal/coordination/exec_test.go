package coordination

import (
	"bytes"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/render"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/testnode"
)

// A node that refuses to show the files, as after a change of the secret, does not end the command
// of exec: it follows them again as soon as it can.
func TestExecFollowsAgain(t *testing.T) {
	addr := testnode.MustServe(t)
	testnode.Write(t, addr, "/config/a")
	var errs bytes.Buffer
	inv := subcmd.NewInvocation(nil, nil, &errs)
	inv.Addr, inv.Command = addr, []string{"true"}
	_, err := inv.File.Choose(inv.Addr, &inv.TLS)
	assert.Equal(t, nil, err)
	x := &execution{inv: inv, dir: "/config", live: render.FilesBelow("/config")}
	assert.Equal(t, nil, x.source.start(t.Context(), inv, x.live))
	defer inv.HangUp()

	x.live.Close() // ends waiting calls with an error
	_, err = inv.Client.Set(t.Context(), "/config/a", client.Clobber, []byte("new"))
	assert.Equal(t, nil, err)
	env, err := x.nextEnviron(t.Context(), t.Context())
	assert.Equal(t, nil, err)
	assert.Equal(t, []string{"A=new"}, env.vars)
	assert.Equal(t, "doozer: the command keeps its environment: closed\n", errs.String())
}
