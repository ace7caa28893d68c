package access

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// levelOf returns the level that a secret grants, or "" if it is refused.
func levelOf(s *Secrets, secret string) string {
	level, ok := s.Grant([]byte(secret))
	if !ok {
		if level != Nothing {
			return "refused, and granted"
		}
		return ""
	}
	return map[Level]string{Nothing: "nothing", Read: "read", Write: "write"}[level]
}

func TestGrant(t *testing.T) {
	for _, c := range []struct {
		rw, ro           string
		none, asRW, asRO string // what "", "write me" and "read me" are granted
		everybody        Level
		text             string
	}{
		{"", "", "write", "", "", Write, "open"},
		{"write me", "", "read", "write", "", Read, "reads are open until the first user"},
		{"write me", "read me", "", "write", "read", Nothing, "by secret"},
	} {
		s, err := New(c.rw, c.ro)
		assert.Equal(t, nil, err)
		assert.Equal(t, c.none, levelOf(s, ""), c)
		assert.Equal(t, c.asRW, levelOf(s, "write me"), c)
		assert.Equal(t, c.asRO, levelOf(s, "read me"), c)
		assert.Equal(t, c.everybody, s.Everybody(), c)
		assert.Equal(t, c.text, s.String())
		assert.Equal(t, c.rw != "", s.Guarded())
		for _, near := range []string{"write m", "write me ", "Write me", "write me\x00", "read m", "read me\n", " ",
			strings.Repeat("write me", 1000), "write meread me"} {
			assert.Equal(t, "", levelOf(s, near), c, near)
		}
	}
	assert.Equal(t, Write, Open().Everybody())
	assert.T(t, !Open().Guarded())
}

// Secrets refuses its own digests and key as a secret.
func TestGrantTakesNoDigest(t *testing.T) {
	s, err := New("write me", "read me")
	assert.Equal(t, nil, err)
	assert.Equal(t, "", levelOf(s, string(s.keys[0])))
	for _, g := range s.granted {
		assert.Equal(t, "", levelOf(s, string(g.sum[:])))
	}
}

func TestSecretsThatANodeRefuses(t *testing.T) {
	_, err := New("", "read me")
	assert.Equal(t, errReadOnlySecret, err)
	_, err = New("same", "same")
	assert.Equal(t, errSameSecrets, err)
}

// While secrets are replaced, the old ones still grant what they did.
func TestOldSecrets(t *testing.T) {
	for _, c := range []struct {
		config Config
		levels map[string]string // by secret
	}{
		{Config{RW: "w2", OldRW: "w1"}, map[string]string{"": "read", "w2": "write", "w1": "write", "w0": ""}},
		{
			Config{RW: "w2", RO: "r2", OldRW: "w1"},
			map[string]string{"": "", "w2": "write", "w1": "write", "r2": "read"},
		},
		{Config{RW: "w", RO: "r2", OldRO: "r1"}, map[string]string{"": "", "w": "write", "r2": "read", "r1": "read"}},
		// reads open up
		{Config{RW: "w", OldRO: "r1"}, map[string]string{"": "read", "w": "write", "r1": "read", "r2": ""}},
		{
			Config{RW: "w2", RO: "r2", OldRW: "w1", OldRO: "r1"},
			map[string]string{"": "", "w2": "write", "r2": "read", "w1": "write", "r1": "read"},
		},
	} {
		s, err := c.config.New()
		assert.Equal(t, nil, err)
		for secret, level := range c.levels {
			assert.Equal(t, level, levelOf(s, secret), c.config, secret)
			old := secret != "" && (secret == c.config.OldRW || secret == c.config.OldRO)
			assert.Equal(t, old, s.IsOld([]byte(secret)), c.config, secret)
		}
		assert.Equal(t, c.config.OldRW != "", s.IsChanging())
	}
}

// While the first secrets are set, clients without one may do everything.
func TestOptional(t *testing.T) {
	s := guarded(t, "w", "r")
	assert.T(t, !s.IsChanging())
	o := s.Optional()
	for secret, level := range map[string]string{"": "write", "w": "write", "r": "read", "x": ""} {
		assert.Equal(t, level, levelOf(o, secret), secret)
	}
	assert.T(t, o.Guarded() && o.IsChanging())
	assert.Equal(t, "open", o.String())
	assert.Equal(t, "", levelOf(s, "")) // it has not changed
	assert.T(t, !Open().Optional().Guarded() && !Open().Optional().IsChanging())
}

func TestOldSecretsThatANodeRefuses(t *testing.T) {
	for want, c := range map[string]Config{
		"DOOZER_RWSECRET is not: set the new secret":   {OldRW: "w"},
		"DOOZER_RWSECRET is not: set the new":          {OldRO: "r"},
		"DOOZER_RWSECRET_OLD is the same as":           {RW: "w", OldRW: "w"},
		"DOOZER_ROSECRET_OLD is the same as":           {RW: "w", RO: "r", OldRO: "r"},
		"DOOZER_ROSECRET_OLD is also a secret for":     {RW: "x", RO: "r", OldRO: "x"},
		"_OLD is also a secret for writes":             {RW: "w", RO: "r", OldRW: "x", OldRO: "x"},
		"DOOZER_ROSECRET is also DOOZER_RWSECRET_OLD:": {RW: "w", RO: "x", OldRW: "x"},
	} {
		_, err := c.New()
		assert.T(t, err != nil && strings.Contains(err.Error(), want), err, want)
	}
}

func env(pairs ...string) func(string) string {
	return func(name string) string {
		for i := 0; i < len(pairs); i += 2 {
			if pairs[i] == name {
				return pairs[i+1]
			}
		}
		return ""
	}
}

func TestEnvironment(t *testing.T) {
	s, err := FromEnv(env("DOOZER_RWSECRET", "w", "DOOZER_ROSECRET", "r"))
	assert.Equal(t, nil, err)
	assert.Equal(t, "write", levelOf(s, "w"))
	assert.Equal(t, "read", levelOf(s, "r"))
	_, err = FromEnv(env("DOOZER_ROSECRET", "r"))
	assert.Equal(t, errReadOnlySecret, err)

	assert.Equal(t, "", Presented(env()))
	assert.Equal(t, "r", Presented(env("DOOZER_ROSECRET", "r")))
	assert.Equal(t, "w", Presented(env("DOOZER_ROSECRET", "r", "DOOZER_RWSECRET", "w")))
	assert.Equal(t, "web:u", Presented(env("DOOZER_ROSECRET", "r", "DOOZER_RWSECRET", "w", "DOOZER_USER", "web:u")))

	both := env("DOOZER_RWSECRET", "w2", "DOOZER_RWSECRET_OLD", "w1", "DOOZER_ROSECRET", "r2", "DOOZER_ROSECRET_OLD",
		"r1")
	s, err = FromEnv(both)
	assert.Equal(t, nil, err)
	for secret, level := range map[string]string{"w1": "write", "w2": "write", "r1": "read", "r2": "read"} {
		assert.Equal(t, level, levelOf(s, secret))
	}
	assert.Equal(t, "w1", PresentedBefore(both))
	assert.Equal(t, "", PresentedBefore(env("DOOZER_RWSECRET", "w", "DOOZER_ROSECRET_OLD", "r1")))
	assert.Equal(t, "", PresentedBefore(env("DOOZER_USER", "web:u", "DOOZER_RWSECRET_OLD", "w1")))
	assert.Equal(t, "r1", PresentedBefore(env("DOOZER_ROSECRET", "r2", "DOOZER_ROSECRET_OLD", "r1")))
}

func BenchmarkGrant(b *testing.B) {
	s, err := New("write me", "read me")
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		s.Grant([]byte("read me"))
	}
}
