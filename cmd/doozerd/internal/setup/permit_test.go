package setup

import (
	"os"
	"testing"

	"github.com/bmizerany/assert"
)

func TestOnlyFirstJoinPermitsBootstrap(t *testing.T) {
	once, err := NewText("prod", []string{"db1", "db2"}, 8080, "bootstrap-once")
	assert.Equal(t, nil, err)
	permits := func(m *Machine, text string, req Request) bool {
		install(t, m, text, req)
		return os.Remove(m.Path("data/may-bootstrap")) == nil
	}

	m := newMachine(t, "db1")
	assert.T(t, permits(m, once, Request{}))
	assert.T(t, !permits(m, once, Request{}), "a repeated join")
	assert.T(t, !permits(m, once, Request{Force: true}), "a forced join")
	assert.T(t, !permits(newMachine(t, "db3"), once, Request{Advertise: "db3"}), "a spare")

	m = newMachine(t, "db1")
	put(t, m, "data/may-bootstrap", "")
	assert.T(t, permits(m, once, Request{}), "after an interrupted join")

	m = newMachine(t, "db1")
	assert.T(t, !permits(m, edit(once, "bootstrap-once = true", ""), Request{}), "without the setting")
	p := install(t, m, once, Request{})
	assert.T(t, !p.permit && p.Effect == NoRestart, "an existing cluster turns it on", p.Changes)
}
