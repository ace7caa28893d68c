package health

// runbook is the command that prints the page with the steps for each finding.
const runbook = "doozer help doc/recover.md"

// Steps returns the command that prints the runbook's section for a finding, or "" if there is
// nothing to do.
func (f Finding) Steps() string {
	section, found := map[string]string{
		"unreachable":    "no-node-answers",
		"waits":          "nodes-wait",
		"no-majority":    "quorum-is-lost",
		"not-durable":    "writes-are-not-saved",
		"conflict":       "two-clusters-have-met",
		"stuck":          "a-node-is-stuck",
		"certificate":    "a-certificate-expires",
		"silent":         "a-member-is-missing",
		"slot":           "a-member-is-missing",
		"cut":            "a-member-is-cut-off",
		"uncallable":     "a-member-is-cut-off",
		"restarts":       "a-member-keeps-restarting",
		"mixed":          "the-addresses-lead-to-different-clusters",
		"loss":           "acknowledged-writes-are-missing",
		"journal-fails":  "a-journal-fails",
		"journal-behind": "a-journal-fails",
		"no-journal":     "a-node-has-no-journal",
		"full":           "the-store-is-full",
		"refuses":        "a-node-refuses-clients",
		"etcd":           "the-port-for-etcd-fails",
		"backup":         "the-backup-is-behind",
		"lag":            "a-node-is-slow",
		"slow":           "a-node-is-slow",
	}[f.Cause]
	if !found {
		return ""
	}
	return runbook + "#" + section
}
