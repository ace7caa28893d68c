package setup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/text/redact"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/peer"
)

// Request has the inputs of a plan besides the files: the flags of join, and what peers have reported.
type Request struct {
	Advertise, HTTP string
	Follower        bool // the node never becomes a member
	Force           bool // install the cluster file even if it conflicts with the machine's setup: see checkCluster

	HTTPPorts map[string]int // the HTTP ports that peers have reported, by address
}

// Effect says what a running program needs for a change to take effect: nothing, a reload or a restart.
type Effect int

// The effects are ordered by strength: a restart also applies all that a reload would.
const (
	NoRestart Effect = iota
	Reload
	Restart
)

// Plan has the files that a join would install on a machine, and describes the changes.
type Plan struct {
	Addr    string   // the node's address; "" for a backup
	Changes []string // descriptions for the operator, without secrets; none for a new machine
	Effect  Effect
	Hints   []string // advice on changed settings that affect only a new cluster
	// Kept names the machine's settings that the cluster file lacks, and that join keeps because it
	// cannot tell whether an operator or an earlier join has set them.
	Kept    []string
	Warning string // warnings, one per line; "": none

	BackupFlags string // the flags for "doozer-backup run"

	texts  map[string]string // the planned content of each file, by name
	permit bool              // create the file peer.BootstrapPermit, which lets the node bootstrap a cluster
}

// Text returns the planned text of a file.
func (p *Plan) Text(name string) string { return p.texts[name] }

// ReportPath returns the file of the tree to which a backup reports, or "".
func (p *Plan) ReportPath() string { return flagIn(p.BackupFlags, "report") }

// BackupArgs returns BackupFlags as the arguments that the backup's service would get.
func (p *Plan) BackupArgs() []string { return splitFlags(p.BackupFlags) }

// joinHeading precedes the lines that join adds to a file.
const joinHeading = "\n" + `# From "doozerd join".`

// PlanNode returns the files for a node. Even with an error it returns a plan, so that the caller can
// look for further faults. If no files could be planned, the plan's Addr is "".
//
// A node whose address is not among the peers never founds a cluster, since only the first node in
// "peers", in sorted order, does: see package bootstrap.
func (m *Machine) PlanNode(c *Cluster, req Request) (*Plan, error) {
	addr, err := m.chooseAddr(c, req.Advertise)
	err = errors.Join(m.checkCluster(c, req.Force), err)
	if !m.IsNode() && len(m.backup) > 0 {
		err = errors.Join(err, fmt.Errorf("%s sets up a backup, which must not get the CA's key: add -backup. "+
			"For a node in its place, stop the backup, and move that file and its data away", m.Path(BackupFile)))
	}
	if req.Follower && (m.hasData || slices.Contains(c.Peers, addr)) {
		err = errors.Join(err, errors.New("-follower is for a machine that has no data, and is not among the cluster file's peers"))
	}
	if addr == "" {
		return &Plan{Warning: m.warnOfAddr(c, m.Addr())}, err
	}

	text := withValues(m.texts[SettingsFile], asSetting, m.nodeSettings(c, req, addr), joinHeading)
	next := valuesIn(text)
	if !req.Force {
		err = errors.Join(err, m.checkAccess(next))
	}
	p := m.planClient(c, addr, next["http"], m.knownHTTPPorts(c, req.HTTPPorts))
	p.Warning = strings.TrimSpace(strings.Join(append(m.warnOfSharedPorts(c, addr), m.warnOfAddr(c, addr)), "\n"))
	if c.tls == tlsIssued {
		p.texts[keyFile] = c.keyFileText()
	}
	if next["tlsca"] != m.Path(caFile) {
		delete(p.texts, caFile) // the operator's own CA file is managed by another tool
	}

	// The join record is a comment that lists the settings taken from the cluster file. Write it only if
	// the settings or the client file change anyway, or if it has new information.
	old, _ := m.readRecord()
	if r := recordOf(c); text != m.texts[SettingsFile] || m.differs(p, ClientFile) || r.String() != old.String() {
		text = r.putInto(text)
	}
	p.texts[SettingsFile] = text
	if next.isOn("bootstrap-once") && !m.MayHaveNode() && slices.Contains(c.Peers, addr) {
		m.planPermit(p, c)
	}
	if m.MayHaveNode() {
		p.Effect = NoRestart
		p.noteSettings(m.settings, next)
		p.noteBootstrapSettings(m.settings, next)
		p.noteCredentials(m, c)
		p.Kept = m.unrecorded(c)
	}
	return p, err
}

// planPermit plans the permit file, which allows the node to bootstrap an empty cluster. It is called
// for a machine's first join. If the cluster is not new, it adds a warning instead: the machines were
// probably rebuilt, and their disks may be missing.
func (m *Machine) planPermit(p *Plan, c *Cluster) {
	why := c.whyNotNew()
	if p.permit = why == ""; p.permit {
		return
	}
	p.Warning = strings.TrimSpace(fmt.Sprintf("%s\n%s, and the data directory is empty: "+
		"the node joins the running cluster, or waits for its disk or a restore. "+
		"Only to begin an empty cluster, run this on each machine: touch %s",
		p.Warning, why, filepath.Join(m.DataDir, peer.BootstrapPermit)))
}

// nodeSettings returns the settings that join manages. The value "" removes a setting.
func (m *Machine) nodeSettings(c *Cluster, req Request, addr string) values {
	set := values{"advertise": addr, "secrets": "", "tlsca": "", "tlscakey": "", "tlscert": "", "tlskey": ""}
	old, _ := m.readRecord()
	for _, name := range old.names {
		set[name] = ""
	}
	maps.Copy(set, c.settings)

	listen, http := m.placeListeners(c, addr)
	set["listen"], set["http"] = listen, cmp.Or(req.HTTP, http)
	if c.secrets[secretenv.RWVariable] != "" {
		set["secrets"] = m.Path(SecretsFile)
	}
	switch c.tls {
	case tlsIssued:
		set["tlsca"], set["tlscakey"] = m.Path(caFile), m.Path(keyFile)
	case tlsOwn:
		for name, file := range map[string]string{"tlsca": caFile, "tlscert": "node.pem", "tlskey": "node.key"} {
			set[name] = cmp.Or(m.settings[name], m.Path(file))
		}
	}

	switch isDiskless := m.IsNode() && m.settings["data-dir"] == "" && !m.hasData; {
	case req.Follower, isDiskless && m.settings["members"] == "" && !slices.Contains(c.Peers, addr):
		set["data-dir"], set["members"] = "", ""
	case !isDiskless:
		set["data-dir"] = m.DataDir
	}
	return set
}

// PlanBackup returns the files for a backup. report is the default path in the tree to which the backup
// reports its progress. An existing BACKUP_FLAGS can name another path, or none.
func (m *Machine) PlanBackup(c *Cluster, report string, force bool) (*Plan, error) {
	err := m.checkCluster(c, force)
	if m.texts[keyFile] != "" || m.IsNode() {
		err = errors.Join(err,
			fmt.Errorf("%s has the files of a node: a backup belongs on a machine that does not fail with the nodes", m.Dir))
	}

	p := m.planClient(c, "", "", nil)
	flags := m.backup[backupFlags]
	// Add -report if there are no flags yet, or if it is missing at a first join without -force.
	// Otherwise the operator has either set -report or left it out on purpose.
	if flags == "" || (!m.isBackup() && !force && flagIn(flags, "report") == "") {
		flags = strings.TrimSpace(flags + " -report " + report)
	}
	set := values{"DOOZER_URI": strings.Join(c.Peers, ","), "DOOZER_TLSCA": "", backupFlags: flags}
	if c.HasTLS() {
		set["DOOZER_TLSCA"] = m.Path(caFile)
	}
	if p.BackupFlags = set[backupFlags]; p.ReportPath() == "" {
		p.Warning = `BACKUP_FLAGS lacks -report, so "doozerd rotate" does not wait for this backup, and can lock it out`
	}
	p.texts[BackupFile] = withValues(m.texts[BackupFile], asVariable, set, joinHeading)
	if m.isBackup() {
		p.Effect = NoRestart
		p.noteSettings(m.backup, valuesIn(p.texts[BackupFile]))
		p.noteCredentials(m, c)
	}
	return p, err
}

// planClient plans the files that nodes and backups have in common: the secrets, the CA and the client
// file. own is the address of the machine's node, or "", and http is that node's setting "http". own
// comes first in the client file, because "doozer -local" uses the first address. ports overrides the
// HTTP ports that follow from c.
func (m *Machine) planClient(c *Cluster, own, http string, ports map[string]int) *Plan {
	secrets := values{}
	for _, name := range secretNames() {
		// Remove the _FILE variable, whose file would keep a removed secret valid.
		secrets[name], secrets[name+"_FILE"] = c.secrets[name], ""
	}
	p := &Plan{Addr: own, Effect: Restart, texts: map[string]string{
		SecretsFile: withValues(m.texts[SecretsFile], asSecret, secrets, joinHeading),
	}}
	scheme := "http://"
	if c.HasTLS() {
		scheme, p.texts[caFile] = "https://", strings.Join(c.cas, "")
	}

	client := clientfile.File{Secret: secrets[secretenv.RWVariable], OldSecret: secrets[secretenv.OldRWVariable], CAs: c.cas}
	if own != "" {
		client.Nodes = []string{own}
	}
	for _, peer := range c.Peers {
		port := cmp.Or(ports[peer], httpPortOf(peer, c.Peers, c.httpPort))
		if peer != own {
			client.Nodes = append(client.Nodes, peer)
		} else if http != "" {
			port = portOf(http)
		}
		if port != 0 {
			client.URLs = append(client.URLs, scheme+joinAddr(hostOf(peer), port))
		}
	}
	if client.Secret != "" {
		p.texts[ClientFile] = client.Text()
	} else if m.secrets[secretenv.RWVariable] != "" {
		// The cluster no longer has a secret, so delete the client file. Its old secret would be refused,
		// even by nodes that require none.
		p.texts[ClientFile] = ""
	}
	return p
}

// knownHTTPPorts returns the peers' HTTP ports, from the installed client file and from reported. A node
// keeps its port while other nodes come and go, so the ports stay valid unless the cluster file's
// http-port changes. In that case it returns nil.
func (m *Machine) knownHTTPPorts(c *Cluster, reported map[string]int) map[string]int {
	if r, _ := m.readRecord(); r.httpPort != c.httpPort {
		return nil
	}
	ports, peers := make(map[string]int), m.Peers()
	if portOf(m.httpAddr()) == 0 { // this node has no web UI, so the client file has no URL for it
		peers = slices.DeleteFunc(peers, func(peer string) bool { return peer == m.Addr() })
	}
	if urls := textfile.List(valuesIn(m.texts[ClientFile])["urls"]); len(urls) == len(peers) {
		for i, peer := range peers {
			if _, addr, _ := strings.Cut(urls[i], "://"); hostOf(addr) == hostOf(peer) {
				ports[peer] = portOf(addr)
			}
		}
	}
	maps.Copy(ports, reported)
	return ports
}

func (p *Plan) note(effect Effect, change string) {
	p.Changes, p.Effect = append(p.Changes, redact.Message(change)), max(p.Effect, effect)
}

// noteSettings describes how the settings of a node or a backup change.
func (p *Plan) noteSettings(old, next values) {
	both := maps.Clone(old)
	maps.Copy(both, next)
	for _, name := range both.names() {
		effect := Restart
		if row := settings.NodeRow(name); row.Has(settings.OnlyAtStart) {
			effect = NoRestart
		} else if row.Has(settings.Reloads) {
			effect = Reload
		}
		if old[name] != next[name] {
			p.note(effect, fmt.Sprintf("%s: %s (was %s)", name, cmp.Or(next[name], "removed"), cmp.Or(old[name], "not set")))
		}
	}
}

// noteBootstrapSettings adds a hint for each changed setting that applies only at bootstrap. The hint
// names the command that makes the same change in a running cluster.
func (p *Plan) noteBootstrapSettings(old, next values) {
	const hint = "%s counts only for a new cluster. To change a running one, use: doozer %s"
	if fast := next.isOn("fast-writes"); fast != old.isOn("fast-writes") {
		p.Hints = append(p.Hints, fmt.Sprintf(hint, "fast-writes", fmt.Sprint("put ", ctl.Durable, " ", !fast)))
	}
	if old["members"] != "" && old["members"] != next["members"] {
		p.Hints = append(p.Hints, fmt.Sprintf(hint, "members", "members add, or remove"))
	}
}

// noteCredentials describes how the secrets and the CAs change.
func (p *Plan) noteCredentials(m *Machine, c *Cluster) {
	if m.interrupted && len(m.Changed(p)) > 0 {
		p.note(Restart, "an interrupted join may have changed secrets or settings")
	}
	for _, name := range secretNames() {
		effect := Restart
		if p.Addr == "" && name != secretenv.RWVariable { // a backup uses only the read-write secret
			effect = NoRestart
		}
		switch old, next := m.secrets[name], c.secrets[name]; {
		case old == next:
		case old == "":
			p.note(effect, name+": added")
		case next == "":
			p.note(effect, name+": removed")
		default:
			p.note(effect, name+": replaced")
		}
	}
	if m.differs(p, caFile) && !slices.Equal(m.cas, c.cas) {
		p.note(NoRestart, fmt.Sprintf("trusted CAs: changed, %d in all", len(c.cas)))
	}
	if m.differs(p, keyFile) && m.signingKey() != c.signingKey() {
		p.note(NoRestart, "signing CA: replaced")
	}
}
