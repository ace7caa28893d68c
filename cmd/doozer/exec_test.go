package main

import (
	"bytes"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/render"
)

// A node that refuses to show the files, as after a change of the secret, does not end the command
// of exec: it follows them again as soon as it can.
func TestExecFollowsAgain(t *testing.T) {
	addr := mustServe(t)
	write(t, addr, "/config/a")
	var errs bytes.Buffer
	inv := newInvocation(nil, nil, &errs)
	inv.addr, inv.command = addr, []string{"true"}
	x := &execution{inv: inv, dir: "/config", live: render.FilesBelow("/config")}
	assert.Equal(t, nil, x.source.start(t.Context(), inv, x.live))
	defer inv.hangUp()

	x.live.Close() // ends waiting calls with an error
	_, err := inv.client.Set(t.Context(), "/config/a", client.Clobber, []byte("new"))
	assert.Equal(t, nil, err)
	env, err := x.nextEnviron(t.Context(), t.Context())
	assert.Equal(t, nil, err)
	assert.Equal(t, []string{"A=new"}, env.vars)
	assert.Equal(t, "doozer: the command keeps its environment: closed\n", errs.String())
}
