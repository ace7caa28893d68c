package client

import (
	"encoding"
	"errors"
	"math/big"
	"testing"

	"github.com/bmizerany/assert"
)

// A type that decodes itself may reuse its memory. Load gives it new memory, so neither the default
// nor earlier results change.
func TestLoadLeavesDefaultsAlone(t *testing.T) {
	type config struct{ N big.Int }
	var def config
	def.N.SetInt64(5)
	none := Loaded[config]{Value: def}
	first, err := decodeView(viewOf("/app/n", "7"), "/app", none, def)
	assert.Equal(t, nil, err)
	assert.Equal(t, "7", first.Value.N.String())
	second, err := decodeView(viewOf("/app/n", "9"), "/app", first, def)
	assert.Equal(t, nil, err)
	assert.Equal(t, "9", second.Value.N.String())
	assert.Equal(t, "7", first.Value.N.String(), "a value that was given out has changed")
	third, err := decodeView(viewOf("/app/other", ""), "/app", second, def)
	assert.Equal(t, nil, err)
	assert.Equal(t, "5", third.Value.N.String(), "the default has changed")
}

type region struct{ Region string }

// An embedded struct belongs to the one around it, also one of a type that is not exported, whose
// fields are.
func TestLoadEmbeddedUnexported(t *testing.T) {
	var got struct{ region }
	assert.Equal(t, nil, decode(viewOf("/app/region", "eu"), "/app", &got))
	assert.Equal(t, "eu", got.Region)
}

// Any writer can choose a name that happens to be that of a private field.
func TestLoadIgnoresUnexportedField(t *testing.T) {
	type server struct {
		Port int
		db   func()
		pool int
	}
	got := server{db: func() {}, pool: 1}
	assert.Equal(t, nil, decode(viewOf("/app/db/host", "a", "/app/pool", "3", "/app/port", "80"), "/app", &got))
	assert.T(t, got.Port == 80 && got.pool == 1 && got.db != nil, got)
}

// A type that files cannot be decoded into is an error at once, not a panic when there is such a
// file.
func TestLoadInterfaceIsRefused(t *testing.T) {
	type config struct{ T encoding.TextUnmarshaler }
	_, err := loadGlob[config]("/app")
	assert.NotEqual(t, nil, err)
	defer func() { assert.Equal(t, nil, recover()) }()
	var got config
	_ = decode(viewOf("/app/t", "x"), "/app", &got)
}

type endless *endless

// A pointer that leads nowhere is refused: to follow it would end the program, by its stack.
func TestLoadEndlessPointerIsRefused(t *testing.T) {
	_, err := loadGlob[struct{ P endless }]("/app")
	assert.NotEqual(t, nil, err)
}

type shade uint8

func (s *shade) UnmarshalText(b []byte) error { *s = shade(len(b)); return nil }

// A slice whose elements read themselves from texts has a file for each, whatever they are made of.
func TestLoadSliceOfTexts(t *testing.T) {
	var got struct{ Shades []shade }
	assert.Equal(t, nil, decode(viewOf("/app/shades/a", "x", "/app/shades/b", "yy"), "/app", &got))
	assert.Equal(t, []shade{1, 2}, got.Shades)
}

// Two names that stand for one key are an error, not an entry less.
func TestLoadKeysCollide(t *testing.T) {
	var got struct{ M map[int]string }
	err := decode(viewOf("/app/m/1", "one", "/app/m/01", "other"), "/app", &got)
	assert.NotEqual(t, nil, err)
}

// A file where a directory is expected is reported, at the top as well as below.
func TestLoadOfFile(t *testing.T) {
	c := startNode(t, steadyConfig()).pinnedClient(t)
	setFile(t, c, "/app", "addr = 10.0.0.1")
	_, err := Load(shortContext(t), c, "/app", struct{ Addr string }{"127.0.0.1"})
	assert.NotEqual(t, nil, err)
}

// Follow reports a file at the path too, and continues when there is a directory.
func TestFollowOfFile(t *testing.T) {
	c := startNode(t, steadyConfig()).pinnedClient(t)
	setFile(t, c, "/app", "addr = 10.0.0.1")
	type config struct{ Addr string }
	n := 0
	for cfg, err := range Follow(shortContext(t), c, "/app", config{"127.0.0.1"}) {
		if n++; n == 1 {
			bad, ok := errors.AsType[*DecodeError](err)
			assert.T(t, ok && bad.Path == "/app" && bad.Rev > 0, err)
			assert.Equal(t, nil, c.Del(shortContext(t), "/app", Clobber))
			setFile(t, c, "/app/addr", "10.0.0.1")
			continue
		}
		assert.Equal(t, nil, err)
		assert.Equal(t, "10.0.0.1", cfg.Value.Addr)
		break
	}
	assert.Equal(t, 2, n)
}

type flags map[string]bool

func (f flags) UnmarshalText(b []byte) error { f[string(b)] = true; return nil }

// A map that reads itself gets one of its own.
func TestLoadMapOfText(t *testing.T) {
	type config struct {
		F flags
		P *big.Int
	}
	def := config{F: flags{"old": true}, P: big.NewInt(5)}
	got := def
	assert.Equal(t, nil, decode(viewOf("/app/f", "new\n", "/app/p", "7"), "/app", &got))
	assert.Equal(t, flags{"new": true}, got.F)
	assert.Equal(t, flags{"old": true}, def.F)
	assert.Equal(t, "7", got.P.String())
	assert.Equal(t, "5", def.P.String())
}

func TestDecodeOtherSpellings(t *testing.T) {
	type Embedded struct{ RequireTLS bool }
	type settings struct {
		Embedded
		MaxConns int `doozer:",required"`
		Size     int `json:"pool,omitempty"`
		Exact    int
		IdleTime int `doozer:"idle"`
		Taken    int `json:"exact"`
	}
	var got settings
	assert.Equal(t, nil, decode(viewOf("/app/max_conns", "1", "/app/require-tls", "true", "/app/pool", "2",
		"/app/exact", "3", "/app/EXACT", "4", "/app/idle_time", "5"), "/app", &got))
	assert.Equal(t, settings{Embedded: Embedded{true}, MaxConns: 1, Size: 2, Exact: 3}, got)

	err := decode(viewOf("/app/max_conns", "1", "/app/max-conns", "2"), "/app", &got)
	assert.Equal(t, "/app/max-conns: max_conns is also a name for the field MaxConns", err.Error())
}
