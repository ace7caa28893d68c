package manual_test

import (
	"strings"
	"testing"

	"github.com/ha/doozer/doc"
)

// Operators keep the alerts of the latest release, whose links open the installed files. So these sections
// must stay in their pages. Messages need no such test: they go through "doozer help", which knows doc.Moved.
func TestReleasedAlertsKeepTheirTargets(t *testing.T) {
	for name, sections := range map[string]string{
		"backup":     "damage when-the-backup-fails",
		"data-model": "history",
		"etcd":       "a-separate-doozer-etcd",
		"operations": "prometheus-and-grafana",
		"recover": `a-certificate-expires a-journal-fails a-member-is-cut-off a-member-is-missing a-node-is-slow
			a-node-refuses-clients after-a-recovery nodes-wait quorum-is-lost the-backup-is-behind
			the-addresses-lead-to-different-clusters the-store-is-full the-trees-differ two-clusters-have-met
			writes-are-not-saved`,
		"services":        "alerts",
		"troubleshooting": "tls-and-secrets",
	} {
		found := anchors(page(t, "doc/"+name+".md"))
		for anchor := range strings.FieldsSeq(sections) {
			if !found[anchor] {
				t.Errorf("doc/%s.md has lost the heading #%s, which a released alert names", name, anchor)
			}
		}
	}
}

func TestMovedPagesHaveTargets(t *testing.T) {
	for former, place := range doc.Moved() {
		name, anchor, _ := strings.Cut(place, "#")
		if doc.Outside()[name] == "" {
			name = "doc/" + name
		}
		if found := anchors(page(t, name)); anchor != "" && !found[anchor] {
			t.Errorf("%s has moved to %s: there is no such heading", former, place)
		}
	}
}
