package web

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

func TestFileWithoutSessionIsNoLeader(t *testing.T) {
	w := newWriter(t, store.Config{})
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})
	w.set("/e/plain", "a")
	w.set("/e/note", "b")
	w.set(ctl.Links+"/e/note", "for 1h0m0s")
	w.set(ctl.Sessions+"/S", "")
	w.set("/e/S-http", "c")
	w.set(ctl.Links+"/e/S-http", "S")

	const noLeader = `{"path":"/e","leader":null,"candidates":1}`
	assert.Equal(t, noLeader, call(t, "GET", url+"/v1/elections/e", "").body)
	w.del("/e/plain")
	began := time.Now()
	assert.Equal(t, noLeader, call(t, "GET", url+"/v1/elections/e?token=0&wait=1", "").body)
	assert.T(t, time.Since(began) >= time.Second, "a client that waits for a leader would spin")
	w.del("/e/note")
	assert.Equal(t, `{"path":"/e","leader":{"session":"S","token":5,"value":"c"},"candidates":1}`,
		call(t, "GET", url+"/v1/elections/e?token=0&wait=60", "").body)
}
