package main

import (
	"flag"
	"fmt"
	"strings"
)

// mode is what one run of doozerd does.
type mode int

const (
	modeServe mode = iota
	modeCheck
	modeRestoreJournal
	modeMayBootstrap
	modeIdle
	modeSetAside
	modeForceQuorum
	modeFollow
	modeRaiseRevisions

	// The following modes need no settings: see ignoresSettings.
	modeManual
	modeVersion
	modeAlive
	modeCheckSecrets
)

// ignoresSettings reports whether the mode runs even if the settings are invalid, or flags of other
// modes are given too.
func (m mode) ignoresSettings() bool { return m >= modeManual }

// decides reports whether the mode sends an operator's recovery command to the running node.
func (m mode) decides() bool {
	return m == modeForceQuorum || m == modeFollow || m == modeRaiseRevisions
}

// chooseMode returns the mode that the parsed flags select.
func chooseMode(fs *flag.FlagSet) (chosen mode, err error) {
	by := ""
	for _, s := range []struct {
		flag string
		mode mode
	}{
		{"v", modeVersion}, {"version", modeVersion}, {"alive", modeAlive}, {"check-secrets", modeCheckSecrets},
		{"force-quorum", modeForceQuorum}, {"follow", modeFollow}, {"restore-journal", modeRestoreJournal},
		{"raise-revisions", modeRaiseRevisions}, {"may-bootstrap", modeMayBootstrap}, {"idle", modeIdle},
		{"set-aside", modeSetAside}, {"check", modeCheck},
	} {
		switch f := fs.Lookup(s.flag); {
		case strings.TrimSpace(f.Value.String()) == f.DefValue:
		case s.mode.ignoresSettings():
			return s.mode, nil
		case by != "":
			return modeServe, fmt.Errorf("give only one of -%s and -%s", by, s.flag)
		default:
			chosen, by = s.mode, s.flag
		}
	}
	return chosen, nil
}
