package main

import (
	"io"
	"log/slog"
	"os"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

func TestPendingSettings(t *testing.T) {
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		write := func(name, text string) { assert.Equal(t, nil, os.WriteFile(name, []byte(text), 0o600)) }
		write("conf", "hist = 7")
		write("secrets", "DOOZER_RWSECRET=a")
		args, level := []string{"-config", "conf", "-secrets", "secrets", "-fill", "1"}, new(slog.LevelVar)
		running, err := parseSettings(args, io.Discard)
		assert.Equal(t, nil, err)
		s := newStoredSettings(args, running, level)

		for text, want := range map[string]proto.SettingsStatus{
			"# a note\nhist=7":          {},
			"hist = 7\nfill = 2":        {}, // the command line overrides it
			"hist = 7\npeers = a:1":     {}, // only a starting node needs it
			"":                          {Pending: []string{"hist"}},
			"hist = 8\nw = false":       {Pending: []string{"hist", "http"}},
			"hist = 7\nloglevel = warn": {Pending: []string{"loglevel"}},
			"hist = 0":                  {Invalid: true},
		} {
			write("conf", text)
			assert.Equal(t, &want, s.status(), text)
		}

		write("conf", "hist = 7\nloglevel = warn")
		write("secrets", "DOOZER_RWSECRET=b")
		reloadSettings(args, running, level, slog.New(slog.DiscardHandler))
		assert.Equal(t, []string{"secrets"}, s.status().Pending)

		s.turn <- struct{}{} // the disk hangs
		assert.T(t, s.status().Unknown)
	})
}
