package setup

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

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

func TestOnlyNewFilePermitsBootstrap(t *testing.T) {
	text, err := NewText("prod", []string{"db1", "db2"}, 8080, "bootstrap-once")
	assert.Equal(t, nil, err)
	line := regexp.MustCompile(`(?m)^# Created at 20.*Z\n`).FindString(text)
	assert.NotEqual(t, "", line)
	aged := func(hours time.Duration) string {
		return "# Created at " + time.Now().Add(-hours*time.Hour).Format(time.RFC3339) + "\r\n"
	}

	for date, want := range map[string]bool{"": true, aged(23): true, aged(-1): true, aged(25): false, aged(-25): false} {
		c, err := parse(edit(text, line, date))
		assert.Equal(t, nil, err)
		rotated, err := c.Rotate() // it does not make a file new
		assert.Equal(t, nil, err)
		for _, text := range []string{c.text, rotated} {
			m := newMachine(t, "db1")
			p := install(t, m, text, Request{})
			_, err = os.Stat(m.Path("data/may-bootstrap"))
			assert.Equal(t, want, err == nil, date)
			assert.Equal(t, !want, strings.Contains(p.Warning, "touch "+m.Path("data/may-bootstrap")), date, p.Warning)
		}
	}
}

// Operators write the file again right before they rebuild the machines.
func TestFileFromNodePermitsNoBootstrap(t *testing.T) {
	text, err := NewText("prod", []string{"db1", "db2"}, 8080, "bootstrap-once")
	assert.Equal(t, nil, err)
	m := newMachine(t, "db1")
	install(t, m, text, Request{})
	text, _ = m.Describe(Members{Addrs: m.Peers(), Slots: 2})

	p := install(t, newMachine(t, "db2"), text, Request{})
	assert.T(t, !p.permit && strings.Contains(p.Warning, "describes an existing cluster"), p.Warning)
}
