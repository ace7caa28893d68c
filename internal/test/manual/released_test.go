package manual_test

import (
	"strings"
	"testing"

	"github.com/ha/doozer/doc"
)

// The messages, help texts, alerts and manifests of 1.0.0 to 1.11.0 name these pages and sections,
// and stay in use. Some name them as files or web addresses, so the files must exist, unless a whole
// page has moved with its anchors. Add those of each release.
func TestReleasedLinksKeepTheirTargets(t *testing.T) {
	for name, sections := range map[string]string{
		"backup":              "copy-the-backup-off-site damage when-the-backup-fails",
		"bench":               "",
		"clients":             "failover which-cluster",
		"commands/doozer":     "doozer-undo",
		"data-model":          "history",
		"durability":          "add-data-directories diskless-clusters fast-mode",
		"etcd":                "a-separate-doozer-etcd certificates when-a-server-fails when-the-port-does-not-work",
		"etcd-api":            "limits",
		"etcd-move":           "",
		"guarantees":          "causes-that-hit-all-nodes the-times-of-a-lock",
		"guide-configuration": "",
		"guide-deployment":    "",
		"guide-election":      "a-cron-job",
		"hacking":             "",
		"http":                "",
		"install":             "",
		"kubernetes":          "change-the-number-of-nodes from-bitnamis-chart restore secrets",
		"maintenance":         "another-data-directory change-a-setting replace-all-machines rolling-restart",
		"mirrors":             "a-saved-copy",
		"moving":              "consuls-services from-etcd",
		"operations":          "checks-for-scripts prometheus-and-grafana",
		"production":          "if-join-refuses",
		"proto":               "",
		"recover": `a-journal-fails a-majority-of-the-journals-is-lost a-member-is-cut-off a-member-is-missing
			a-node-has-no-journal a-node-is-slow a-node-is-stuck a-node-refuses-clients after-a-recovery
			begin-a-new-cluster-with-saved-data find-your-case no-majority no-node-answers nodes-wait
			the-backup-is-behind the-port-for-etcd-fails the-store-is-full writes-are-not-saved
			a-certificate-expires force-a-new-quorum quorum-is-lost restore-from-a-backup two-clusters-have-met
			a-member-keeps-restarting a-rotation-is-unfinished acknowledged-writes-are-missing
			the-addresses-lead-to-different-clusters a-log-entry-has-two-values a-node-has-given-up-its-tree
			raise-the-revisions the-network-is-slow the-trees-differ a-member-has-a-new-journal
			a-node-lacks-memory no-node-has-data nodes-crash-at-a-change`,
		"regions": "",
		"security": `client-files refresh-a-client-file replace-certificates rotate-a-secret rotate-certificates
			rotate-the-secrets-and-the-ca`,
		"services":        "alerts dns instances-that-are-gone",
		"sessions":        "end-a-session lock-delay lock-failover semaphores",
		"troubleshooting": "a-node-waits one-machine-is-slow tls-and-secrets",
		"upgrade":         "finish-the-upgrade from-an-older-release",
		"upgrade-notes":   "from-100 from-140 from-150 from-160 from-170 from-180 from-190 older-programs-and-files",
		"upgrade-older":   "from-100 from-110 from-120 from-130 from-140 from-150",
	} {
		t.Run(name, func(t *testing.T) {
			file := name + ".md"
			if place := doc.Moved()[file]; place != "" && !strings.Contains(place, "#") {
				file = place
			}
			found := anchors(page(t, "doc/"+file))
			for anchor := range strings.FieldsSeq(sections) {
				if !found[anchor] {
					t.Errorf("put <a id=%q></a> in the line below the section's new heading", anchor)
				}
			}
		})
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
