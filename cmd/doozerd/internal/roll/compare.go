package roll

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// This file turns a survey into texts for the operator: the plan, how to undo a halted roll, and the
// final summary. It does no I/O.

// hostsByText groups the hosts to which the same text applies. The zero value is empty.
type hostsByText struct {
	texts []string // the keys of hosts, in the order of their first use
	hosts map[string][]string
}

func (g *hostsByText) add(text, host string) {
	if g.hosts == nil {
		g.hosts = make(map[string][]string)
	}
	if g.hosts[text] == nil {
		g.texts = append(g.texts, text)
	}
	g.hosts[text] = append(g.hosts[text], host)
}

// format returns a clause for each text. layout is a format whose arguments are the text and its hosts.
func (g *hostsByText) format(layout string) (clauses []string) {
	for _, text := range g.texts {
		clauses = append(clauses, fmt.Sprintf(layout, text, strings.Join(g.hosts[text], ", ")))
	}
	return clauses
}

// statusAt returns the status of the node at a host, or nil.
func statusAt(host string, nodes []node) *proto.Status {
	for _, n := range nodes {
		if hostOf(n.Addr) == host && n.Says != nil {
			return n.Says
		}
	}
	return nil
}

// running returns the release that a machine runs. For a backup or a silent node, it is the installed one.
func (s survey) running(r report) string {
	if st := statusAt(r.host, s.nodes); st != nil && r.role != backup {
		return st.Version
	}
	return r.installed
}

// isUpgraded reports whether a restart gives a machine another release.
func (s survey) isUpgraded(r report) bool { return r.due == restart && s.running(r) != r.installed }

// obstacles returns an error for each machine that would halt the roll halfway. It ignores a failed join
// on a broken node: a node that keeps crashing can make join fail by chance, and the roll visits it
// before the other nodes anyway.
func (s survey) obstacles() (all error) {
	for _, r := range s.reports {
		if !r.refused || !r.broken {
			all = errors.Join(all, r.err)
		}
	}
	return all
}

// describePlan returns the lines of the plan.
func (s survey) describePlan(cfg Config) []string {
	lines := []string{"Plan: take these machines in turn."}
	var changes, warnings hostsByText
	for _, r := range s.reports {
		lines = append(lines, "  "+s.describeTurn(r))
		for _, c := range r.changes {
			changes.add(c.text, r.host)
		}
		for _, name := range r.pending {
			if !filepath.IsAbs(name) || !s.isUpgraded(r) {
				changes.add(name+": changed since the service started", r.host)
			}
		}
		for _, text := range r.warnings {
			warnings.add(text, r.host)
		}
		if r.noPreview {
			warnings.add(`sudo refuses the preview, so the plan lacks the changes there. `+
				`Allow "doozerd -v" and "doozerd join -dry-run", with its arguments, in sudoers`, r.host)
		}
		if r.err != nil {
			warnings.add(strings.ReplaceAll(r.err.Error(), "\n", "; "), r.host)
		}
	}

	if changes.texts != nil {
		lines = append(append(lines, "Changes:"), changes.format("  %s, at %s")...)
	}
	if lasting := s.lastingDifferences(cfg); len(lasting) > 0 {
		lines = append(lines, "A roll cannot change this:")
		for _, text := range lasting {
			lines = append(lines, "  "+text)
		}
	}
	if s.down != nil {
		lines = append(lines, `Warning: "doozer status" fails, so a roll needs -no-lock.`)
	}
	return append(lines, warnings.format("Warning at %[2]s: %[1]s")...)
}

// describeTurn returns a machine's line in the plan.
func (s survey) describeTurn(r report) string {
	task := "nothing to do"
	switch {
	case r.leftOut:
		return r.machine.String()
	case r.noPreview:
		return r.machine.String() + ": join, and restart if needed"
	case s.isUpgraded(r):
		return fmt.Sprintf("%s, %s: restart with %s", r.machine, s.running(r), r.installed)
	case r.role == backup && r.due == restart: // a backup's running release is unknown
		return fmt.Sprintf("%s: restart with %s", r.machine, r.installed)
	case r.due != "":
		task = r.due
	case r.broken:
		task = "wait until it is ready"
	case r.files != nil:
		task = "write " + strings.Join(r.files, ", ")
	}
	return fmt.Sprintf("%s, %s: %s", r.machine, s.running(r), task)
}

// describeRemovals names the settings that a roll takes away, or returns "".
func (s survey) describeRemovals(path string) string {
	var names []string
	for _, r := range s.reports {
		for _, c := range r.changes {
			if c.removes && !slices.Contains(names, c.name) {
				names = append(names, c.name)
			}
		}
	}
	if names == nil {
		return ""
	}
	return fmt.Sprintf(`This roll removes values of: %s. If %s is an outdated copy, "sudo doozerd cluster-file new.cluster" `+
		"on a node writes the present settings", strings.Join(names, ", "), path)
}

// lastingDifferences describes the mismatches that the roll cannot fix, such as mixed releases or
// members that differ from the cluster file, each with its remedy.
func (s survey) lastingDifferences(cfg Config) []string {
	backups, _ := s.compareBackups()
	return slices.DeleteFunc([]string{s.compareReleases(), s.compareMode(cfg), s.compareMembers(cfg), backups},
		func(text string) bool { return text == "" })
}

// compareBackups returns a text that names the backups which report to the cluster, but which the roll
// does not visit. A backup can report under a name other than its host's. isCertain is false if all of
// those backups could be at visited hosts whose join has not printed the backup's name.
func (s survey) compareBackups() (text string, isCertain bool) {
	missed := reportingBackups(s.nodes)
	var unnamed []string
	for _, r := range s.reports {
		if r.role != backup {
			continue
		}
		before, host := len(missed), r.host[strings.LastIndex(r.host, "@")+1:]
		missed = slices.DeleteFunc(missed, func(name string) bool {
			return name == r.reportsAs || name == r.host || strings.EqualFold(name, host)
		})
		if len(missed) == before && !r.namesReport {
			unnamed = append(unnamed, r.host)
		}
	}
	if len(missed) == 0 {
		return "", true
	}

	text = "the roll does not visit the backup " + strings.Join(missed, ", nor ")
	if unnamed != nil {
		text += ", unless that is at " + strings.Join(unnamed, " or ")
	}
	return text + ": name the hosts of all backups with -backup", len(missed) > len(unnamed)
}

// differsCertainly reports whether the cluster is known to differ from the cluster file. It ignores
// backups that seem to be missing from the roll, if they may just report under names other than their
// hosts'.
func (s survey) differsCertainly(cfg Config) bool {
	backups, isCertain := s.compareBackups()
	return slices.ContainsFunc(s.differences(cfg), func(text string) bool { return text != backups || isCertain })
}

// firstMemberToRestart returns the first member for which a restart is due.
func (s survey) firstMemberToRestart() (m machine, ok bool) {
	for _, r := range s.reports {
		if r.role == member && r.due == restart {
			return r.machine, true
		}
	}
	return machine{}, false
}

// compareReleases names the releases that run after all due restarts, if there are several.
func (s survey) compareReleases() string {
	var releases hostsByText
	for _, r := range s.reports {
		release := s.running(r)
		if r.due == restart {
			release = r.installed
		}
		if release != "" {
			releases.add(release, r.host)
		}
		st := statusAt(r.host, s.nodes)
		if r.due != restart && st != nil && st.Etcd != nil && cmp.Or(st.Etcd.Version, release) != release {
			releases.add(st.Etcd.Version, r.host+" (doozer-etcd)")
		}
	}
	if len(releases.texts) < 2 {
		return ""
	}
	return "the releases differ, with " + strings.Join(releases.format("%s at %s"), " and ") +
		": install the same packages everywhere, and roll again"
}

func (s survey) compareMode(cfg Config) string {
	for _, n := range s.nodes {
		if n.Says == nil || n.Says.Recovery == nil {
			continue
		}
		if mode := n.Says.Recovery.Mode; mode != "" && (mode == proto.ModeFast) != cfg.FastWrites {
			return fmt.Sprintf(`the cluster is in the %s mode: run "doozer put %s %t", or set "fast-writes = %[3]t" in the file`,
				mode, ctl.Durable, !cfg.FastWrites)
		}
	}
	return ""
}

func (s survey) compareMembers(cfg Config) string {
	const update = `update the file with "doozerd cluster-file"`
	members := 0
	var unlisted []string
	for _, n := range s.nodes {
		if n.Slot == "" {
			continue
		}
		members++
		if n.Says != nil && !slices.ContainsFunc(cfg.Peers, func(peer string) bool { return hostOf(peer) == hostOf(n.Addr) }) {
			unlisted = append(unlisted, n.Addr)
		}
	}

	counts := fmt.Sprintf("members is %d in the file, and %d in the cluster: ", cfg.Members, members)
	switch {
	case members > cfg.Members:
		return counts + `run "doozer members remove <host>", or ` + update
	case members > 0 && members < cfg.Members:
		return counts + `join spares and run "doozer members add <slot>" for each missing slot, or ` + update
	case unlisted != nil:
		return "peers lacks " + strings.Join(unlisted, ", ") + ": " + update
	}
	return ""
}

// differences returns a clause for each way in which the roll's machines differ from the cluster file.
func (s survey) differences(cfg Config) []string {
	var found hostsByText
	for _, r := range s.reports {
		switch {
		case r.leftOut:
		case r.err != nil:
			found.add("the check fails", r.host)
		case r.files != nil:
			found.add("join has to write "+strings.Join(r.files, ", "), r.host)
		case r.due != "":
			found.add("a "+r.due+" is due", r.host)
		case r.role != backup && statusAt(r.host, s.nodes) == nil:
			found.add("no node answers", r.host)
		}
	}
	clauses := found.format("%s at %s")
	if s.down != nil {
		clauses = append(clauses, `"doozer status" fails`)
	}
	return append(clauses, s.lastingDifferences(cfg)...)
}

// describeResult returns the summary line that a roll prints last.
func (s survey) describeResult(cfg Config) string {
	left := strings.Join(s.differences(cfg), "; ")
	except := "Done, except for " + strings.Join(cfg.Without, ", ") + ": roll again after its return."
	switch {
	case len(cfg.Without) > 0 && left != "":
		return except + " Also, " + left + "."
	case len(cfg.Without) > 0:
		return except
	case left != "":
		return "Done, but " + left + "."
	}
	return "Done: all machines run with " + cfg.Path + "."
}

// describeWayBack says how to undo a halted roll that began with this survey, or returns "". It leaves
// out changed secrets and CAs, because join refuses to undo a rotation. It recommends only a release
// that was running, because no other is known to accept the cluster's data format.
func (s survey) describeWayBack(path string) string {
	var edit, packages string
	for _, r := range s.reports {
		if slices.ContainsFunc(r.changes, func(c change) bool { return c.isSetting }) ||
			slices.ContainsFunc(r.pending, func(name string) bool { return name != "secrets" && !filepath.IsAbs(name) }) {
			edit = "undo your edit of " + path + ", "
		}
		if s.isUpgraded(r) {
			packages = "install the packages of " + s.running(r) + ", "
		}
	}
	if edit+packages == "" {
		return ""
	}
	return "To go back, " + edit + packages + "and repeat it. That restarts only the changed machines"
}
