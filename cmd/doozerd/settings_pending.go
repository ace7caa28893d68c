package main

import (
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/proto"
)

// settingsTimeout is how long a status request waits for the settings files to be read. Health checks
// must not hang when a disk does.
const settingsTimeout = 100 * time.Millisecond

// storedSettings compares a node's settings and secrets files with the values that the node runs with.
// It does so for each status request, so that a change is visible right after a join.
type storedSettings struct {
	args    []string
	running *options
	level   *slog.LevelVar
	secrets string // the fileVersion of the secrets file when the node started

	turn    chan struct{} // a lock (capacity 1) for reading the files, and for the fields below
	version string        // the fileVersion of the settings file when it was last parsed
	stored  *options      // the parsed settings file; nil if it is invalid
}

func newStoredSettings(args []string, running *options, level *slog.LevelVar) *storedSettings {
	return &storedSettings{
		args: args, running: running, level: level, secrets: fileVersion(running.secretsFile), turn: make(chan struct{}, 1),
	}
}

// status reports which settings on disk differ from the running ones, or returns nil if there is no
// settings file to compare.
func (s *storedSettings) status() *proto.SettingsStatus {
	late := time.After(settingsTimeout)
	select {
	case s.turn <- struct{}{}:
	case <-late:
		return &proto.SettingsStatus{Unknown: true}
	}
	result := make(chan *proto.SettingsStatus, 1)
	go func() {
		result <- s.compare()
		<-s.turn
	}()
	select {
	case found := <-result:
		return found
	case <-late:
		return &proto.SettingsStatus{Unknown: true}
	}
}

func (s *storedSettings) compare() *proto.SettingsStatus {
	version := fileVersion(s.running.file)
	if version == "" {
		return nil
	}
	if version != s.version {
		stored, err := parseSettings(s.args, io.Discard)
		if err != nil { // Drop the error: it can quote the file, and all users may read a status.
			stored = nil
		}
		s.version, s.stored = version, stored
	}
	if s.stored == nil {
		return &proto.SettingsStatus{Invalid: true}
	}

	pending := changedSettings(s.running, s.stored, settings.Reloads|settings.OnlyAtStart)
	if s.stored.level != s.level.Level() {
		pending = append(pending, "loglevel")
	}
	if fileVersion(s.running.secretsFile) != s.secrets && !slices.Contains(pending, "secrets") {
		pending = append(pending, "secrets")
	}
	return &proto.SettingsStatus{Pending: pending}
}

// changedSettings returns the names of the settings that differ, except those with a trait in except.
func changedSettings(old, next *options, except settings.Trait) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(next.values)) {
		if next.values[name] == old.values[name] {
			continue
		}
		if row := settings.NodeRow(name); name != row.Alias && !row.Has(except) {
			names = append(names, name)
		}
	}
	return names
}

// fileVersion returns a text that changes whenever the file changes. It returns "" for anything but a
// regular file, because a pipe can be read only once.
func fileVersion(path string) string {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return ""
	}
	text, err := textfile.Read(path)
	if err != nil { // with the system package, only root can read the secrets file
		return fmt.Sprint("written ", info.ModTime().UnixNano(), info.Size())
	}
	return "text " + text
}
