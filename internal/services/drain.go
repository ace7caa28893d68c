package services

import (
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/origin"
)

// An instance is drained, or out of rotation, while it has a mark: the file ctl.Drained/<path>. Only
// its registration acts on the mark, so neither nodes nor callers know about it:
//
//   - Each write of a registration checks whether the mark exists. So no write lists a marked
//     instance.
//   - The transaction that sets or deletes a mark also writes the registration's file again. That
//     wakes the watch which the registration has anyway, so an idle fleet needs no further watch.
//   - A registration confirms its mark: it moves its file to ctl.Unhealthy, with DrainedText. Then
//     it polls the mark, which can expire.
//
// The clients for Python and TypeScript, and web/static/drain.js, follow the same rules.
const (
	drainedWords = "drained: out of rotation"
	beforeHealth = "; "
)

// DrainedText returns the content of a drained registration's file in ctl.Unhealthy. unhealthy says
// why its check fails, or is "".
func DrainedText(unhealthy string) []byte {
	if unhealthy == "" {
		return []byte(drainedWords)
	}
	return []byte(drainedWords + beforeHealth + unhealthy)
}

// ParseUnlisted reads the content of a file in ctl.Unhealthy.
func ParseUnlisted(text []byte) (unhealthy string, isDrained bool) {
	if unhealthy, isDrained = strings.CutPrefix(string(text), drainedWords); isDrained {
		unhealthy = strings.TrimPrefix(unhealthy, beforeHealth)
	}
	return unhealthy, isDrained
}

// The note (write metadata) of a drain mark says how the instance was drained. That is not in the mark's
// value, because all releases show the whole value as the reason. No program writes a note while the
// cluster has format 0, and neither does doozer up to release 1.8.0. A mark without a note may be from
// the drain of a host, so -host replaces and deletes it, as in those releases. Any note without
// hostNotePrefix means a drain by name. That includes CheckNote, which the web UI, also that of 1.8.0,
// writes for an instance with a health check.
const (
	hostNotePrefix = "drained-host:"   // precedes the host of "doozer drain -host"
	byNameNote     = "drained-by-name" // also in web/static/drain.js
)

// DrainNote returns the note which records that an instance is drained together with its whole host, or
// by its name if host is "". alias is another name by which "undrain -host" may end the drain, or "".
func DrainNote(host, alias string) []byte {
	if host == "" {
		return []byte(byNameNote)
	}
	return []byte(strings.TrimSpace(hostNotePrefix + host + " " + alias))
}

// DrainedHost returns the host and the alias that DrainNote has recorded in the metadata of a drain
// mark, or "". Any client can write such a note, so the results can be any text.
func DrainedHost(fields []byte) (host, alias string) {
	if names, hasHost := strings.CutPrefix(string(origin.Note(fields)), hostNotePrefix); hasHost {
		host, alias, _ = strings.Cut(names, " ")
	}
	return host, alias
}

// DrainVerbOf returns "drain" or "undrain" for the change of a drain mark, and "" for other files.
func DrainVerbOf(path string, isDeleted bool) string {
	switch {
	case !strings.HasPrefix(path, ctl.Drained+"/"):
		return ""
	case isDeleted:
		return "undrain"
	}
	return "drain"
}
