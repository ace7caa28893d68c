package client

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
	doozerd "github.com/ha/doozer/peer"
)

// A client finds a cluster by its name, and finds it again after all of its nodes have moved.
func TestNameService(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ns := startNode(t, doozerd.Config{Cluster: "names"})
		scribe := ns.pinnedClient(t)
		boot := "doozer:?ca=" + ns.Started.Addr
		cfg := Config{DialContext: virtual.Dialer(t)}
		cfg = cfg.WithEnv(func(key string) string { return map[string]string{"DOOZER_BOOT_URI": boot}[key] })

		_, err := cfg.Dial(shortContext(t), "doozer:?cn=target")
		assert.T(t, errors.Is(err, ErrNoCluster), err)
		assert.Equal(t, `looking up cluster "target": the name service knows of no such cluster`, err.Error())

		first := startNode(t, doozerd.Config{Cluster: "target"})
		setFile(t, scribe, "/ctl/ns/target/1", first.Started.Addr+"\n")
		setFile(t, scribe, "/ctl/ns/target/0", closedAddr(t))
		setFile(t, scribe, "/ctl/ns/other/1", ns.Started.Addr)
		c := dialClient(t, cfg, "doozer:?cn=target")
		id, err := c.Self(shortContext(t))
		assert.Equal(t, nil, err)
		assert.Equal(t, first.ID, id)

		first.Kill(t)
		second := startNode(t, doozerd.Config{Cluster: "target"})
		setFile(t, scribe, "/ctl/ns/target/1", second.Started.Addr)
		id, err = c.Self(shortContext(t))
		assert.Equal(t, nil, err)
		assert.Equal(t, second.ID, id)

		_, err = cfg.Dial(shortContext(t), "doozer:?cn=other") // that is a node of "names"
		assert.T(t, errors.Is(err, ErrUnreachable), err)
		assert.T(t, strings.Contains(err.Error(), `a node of cluster "names", not "other"`), err)
		c.Close()
		scribe.Close()
		noneLeft(t)
	})
}

// Errors say what is missing or does not answer.
func TestNameServiceErrors(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, err := Dial(shortContext(t), "doozer:?cn=x")
		assert.T(t, errors.Is(err, ErrNoBoot), err)
		assert.Equal(t, `bad address "doozer:?cn=x": `+ErrNoBoot.Error(), err.Error())
		_, err = Config{Boot: "doozer:?cn=y"}.Dial(shortContext(t), "doozer:?cn=x")
		assert.T(t, errors.Is(err, ErrNoBoot), err)
		_, err = Config{Boot: closedAddr(t), DialContext: virtual.Dialer(t)}.Dial(shortContext(t), "doozer:?cn=x")
		assert.T(t, errors.Is(err, ErrUnreachable), err)
		_, err = Config{Boot: closedAddr(t), DialContext: virtual.Dialer(t)}.Dial(shortContext(t), "doozer:?cn=../*")
		assert.T(t, errors.Is(err, ErrBadPath), err)
		u, err := Config{Boot: "a"}.ParseURI("doozer:?cn=c")
		assert.Equal(t, nil, err)
		assert.Equal(t, &URI{Cluster: "c"}, u)

		silent := listenAs(t, false)
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		_, err = Config{Boot: silent, DialContext: virtual.Dialer(t)}.Dial(ctx, "doozer:?cn=x")
		assert.T(t, errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded), err)
	})
}

// With an address at hand, a name service that is gone costs nothing but a look.
func TestNameServiceIsGone(t *testing.T) {
	target := startNode(t, doozerd.Config{Cluster: "target"})
	c := dialClient(t, Config{Boot: closedAddr(t)}, "doozer:?cn=target&ca="+target.Started.Addr)
	_, err := c.Rev(shortContext(t))
	assert.Equal(t, nil, err)
}

func TestFromEnv(t *testing.T) {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "DOOZER_") {
			testenv.Unsetenv(t, name)
		}
	}
	t.Setenv("DOOZER_URI", "10.0.0.1:8046")
	t.Setenv("DOOZER_RWSECRET", "rw")
	cfg, uri, err := Config{Patient: true}.FromEnv()
	assert.Equal(t, []any{nil, "10.0.0.1:8046", "rw", true}, []any{err, uri, cfg.Revealed().Secret, cfg.Patient})

	file := filepath.Join(t.TempDir(), "web.client")
	testenv.Unsetenv(t, "DOOZER_URI", "DOOZER_RWSECRET")
	t.Setenv("DOOZER_CLIENT_FILE", file)
	_, _, err = Config{}.FromEnv()
	assert.T(t, errors.Is(err, os.ErrNotExist), err)

	content := "nodes = 10.0.0.2:8046\ntls = false\nsecret = of-the-file\n"
	assert.Equal(t, nil, os.WriteFile(file, []byte(content), 0o600))
	cfg, uri, err = Config{}.FromEnv()
	assert.Equal(t, []any{nil, "of-the-file"}, []any{err, cfg.Revealed().Secret})
	assert.T(t, strings.Contains(uri, "10.0.0.2:8046"), uri)
}

// The environment completes what the program leaves open.
func TestWithEnv(t *testing.T) {
	env := map[string]string{"DOOZER_BOOT_URI": "names", "DOOZER_RWSECRET": "rw", "DOOZER_ROSECRET": "ro"}
	getenv := func(key string) string { return env[key] }
	cfg := Config{}.WithEnv(getenv).Revealed()
	assert.Equal(t, "names rw", cfg.Boot+" "+cfg.Secret)
	cfg = Config{Boot: "b", Secret: "s"}.WithEnv(getenv).Revealed()
	assert.Equal(t, "b s", cfg.Boot+" "+cfg.Secret)
	env["DOOZER_RWSECRET"] = "rw\r"
	assert.Equal(t, "rw", Config{}.WithEnv(getenv).Revealed().Secret)
	delete(env, "DOOZER_RWSECRET")
	assert.Equal(t, "ro", Config{}.WithEnv(getenv).Revealed().Secret)
}
