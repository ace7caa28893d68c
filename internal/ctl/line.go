package ctl

import (
	"fmt"
	"strings"
)

// Fork is the beginning of a cluster from a state of an earlier one. It is an entry of the file
// Line.
type Fork struct {
	From string // the id of the earlier cluster
	Last int64  // the last revision of From that was kept
	// Durable is the revision up to which the earlier cluster was durable, as far as the later cluster's
	// founder knew. It is 0 if the earlier cluster may never have served clients.
	Durable int64
	To      string // the id of the later cluster
	Kind    ForkKind

	// Declared is not 0 if an operator has declared that the later cluster supersedes the members which
	// it has left behind. It is the revision above which that cluster began, and orders declarations.
	Declared int64
}

// ForkKind says how a cluster began.
type ForkKind string

// The kinds of forks.
const (
	ForkRecovered ForkKind = "recovered" // recovered from a quorum of the journals
	ForkForced    ForkKind = "forced"    // recovered from fewer journals, on an operator's command
	ForkRestored  ForkKind = "restored"  // restored from a backup or a snapshot
)

// NoCluster is Fork.From after a restore from data that names no cluster.
const NoCluster = "-"

// ParseLine reads the content of Line. It skips entries that it cannot read.
func ParseLine(text []byte) (forks []Fork) {
	for entry := range strings.Lines(string(text)) {
		var f Fork
		_, _ = fmt.Sscan(entry, &f.From, &f.Last, &f.Durable, &f.To, &f.Kind, &f.Declared) // Declared is optional
		if f.Kind != "" {
			forks = append(forks, f)
		}
	}
	return forks
}

// FormatLine is the inverse of ParseLine.
func FormatLine(forks []Fork) (text []byte) {
	for _, f := range forks {
		fields := []any{f.From, f.Last, f.Durable, f.To, f.Kind}
		if f.Declared != 0 {
			fields = append(fields, f.Declared)
		}
		text = fmt.Appendln(text, fields...)
	}
	return text
}

// Claim says that another cluster lists the only member of this one as its own. It is the content
// of the file Claimed.
type Claim struct {
	Cluster string // the id of the cluster that has stopped
	By      string // the id of the claiming cluster
	Addr    string // the address of a node of the claiming cluster
}

// ParseClaim reads the content of Claimed. ok is false if text is not a claim on the given cluster.
func ParseClaim(text []byte, cluster string) (c Claim, ok bool) {
	if _, err := fmt.Sscan(string(text), &c.Cluster, &c.By, &c.Addr); err != nil || c.Cluster != cluster {
		return Claim{}, false
	}
	return c, true
}

// FormatClaim is the inverse of ParseClaim.
func FormatClaim(c Claim) []byte { return fmt.Appendf(nil, "%s %s %s", c.Cluster, c.By, c.Addr) }
