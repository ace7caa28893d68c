package setup

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/proto/access"
	"github.com/ha/doozer/proto/secure"
)

// The files that a machine can have in its folder.
const (
	caFile       = "ca.pem"
	keyFile      = "ca.key"
	SecretsFile  = "secrets"
	ClientFile   = "client"
	SettingsFile = "doozerd.conf"
	BackupFile   = "backup"
)

// Machine is the place where a node or a backup is installed.
type Machine struct {
	Dir     string                 // for the files; absolute
	DataDir string                 // for the journal, unless the settings name another folder
	Group   int                    // of the node's user, who has to read the CA's key; -1: its owner
	Flags   *flag.FlagSet          // of doozerd
	IsOwn   func(addr string) bool // reports whether an address is of this machine

	texts   map[string]string // of the files that exist, by their names
	hasData bool              // the journal's folder is not empty
}

// Plan is what a machine needs.
type Plan struct {
	Addr string   // of the node; "" for a backup
	Args []string // all settings of the node, as flags

	texts map[string]string // by the names of the files
}

// Path returns the path of one of the machine's files.
func (m *Machine) Path(name string) string { return filepath.Join(m.Dir, name) }

// IsNode reports whether a node has joined here before.
func (m *Machine) IsNode() bool { return m.valuesIn(m.texts[SettingsFile])["tlscakey"] != "" }

// PlanNode returns the files for a node. advertise and http are the flags of join, or "".
//
// A node whose address is not among the peers never founds a cluster, since only the first of its
// seeds does: see package bootstrap.
func (m *Machine) PlanNode(c *Cluster, advertise, http string) (*Plan, error) {
	err := m.checkCluster(c)
	if err != nil {
		return nil, err
	}
	if !m.IsNode() && len(m.valuesIn(m.texts[BackupFile])) > 0 {
		return nil, fmt.Errorf("%s sets up a backup, which must not get the CA's key: add -backup. "+
			"For a node in its place, stop the backup, and move that file and its data away", m.Path(BackupFile))
	}
	old := m.valuesIn(m.texts[SettingsFile])
	addr, err := m.chooseAddr(c, advertise, old["advertise"])
	if err != nil {
		return nil, err
	}

	set := maps.Clone(c.settings)
	set["advertise"], set["secrets"] = addr, m.Path(SecretsFile)
	set["tlsca"], set["tlscakey"] = m.Path(caFile), m.Path(keyFile)
	set["data-dir"] = cmp.Or(old["data-dir"], m.DataDir)
	if old["advertise"] != addr {
		set["listen"], set["http"] = listenAddr(addr), listenAddr(c.httpAddr(addr))
	}
	if http != "" {
		set["http"] = http
	}

	p := m.planClient(c, addr)
	p.texts[keyFile] = c.key
	p.texts[SettingsFile] = m.withValues(m.texts[SettingsFile], "%s = %s", set)
	p.Args = m.valuesIn(p.texts[SettingsFile]).format("-%s=%s")
	return p, nil
}

// PlanBackup returns the files for a backup that reports its progress to a path in the tree.
func (m *Machine) PlanBackup(c *Cluster, report string) (*Plan, error) {
	err := m.checkCluster(c)
	if err != nil {
		return nil, err
	}
	if m.texts[keyFile] != "" {
		return nil, fmt.Errorf("%s is that of a node: a backup belongs on a machine that does not fail with the nodes", m.Dir)
	}

	p := m.planClient(c, "")
	p.texts[BackupFile] = m.withValues(m.texts[BackupFile], "%s=%s", values{
		"DOOZER_URI": strings.Join(c.Peers, ","), "DOOZER_TLSCA": m.Path(caFile),
		"BACKUP_FLAGS": cmp.Or(m.valuesIn(m.texts[BackupFile])["BACKUP_FLAGS"], "-report "+report),
	})
	return p, nil
}

// planClient returns the files that nodes and backups have in common. own is the address of the
// machine's node, or "". It comes first in the client file, where -local looks for its node.
func (m *Machine) planClient(c *Cluster, own string) *Plan {
	client := clientfile.File{Secret: c.secrets[access.RWVariable], OldSecret: c.secrets[access.OldRWVariable], CAs: c.cas}
	if own != "" {
		client.Nodes = []string{own}
	}
	for _, peer := range c.Peers {
		client.URLs = append(client.URLs, "https://"+c.httpAddr(peer))
		if peer != own {
			client.Nodes = append(client.Nodes, peer)
		}
	}

	secrets := values{access.OldRWVariable: "", access.OldROVariable: ""}
	maps.Copy(secrets, c.secrets)
	return &Plan{Addr: own, texts: map[string]string{
		caFile:      strings.Join(c.cas, ""),
		SecretsFile: m.withValues(m.texts[SecretsFile], "%s=%s", secrets),
		ClientFile:  client.Text(),
	}}
}

// listenAddr returns where a node listens that is reached at addr. Its host may be that of a NAT,
// or a name that the machine itself maps to loopback.
func listenAddr(addr string) string {
	if isLoopback(addr) {
		return addr
	}
	_, port, _ := net.SplitHostPort(addr)
	return ":" + port
}

// chooseAddr returns the address of the machine's node. given is that of -advertise, and installed
// that of an earlier join.
func (m *Machine) chooseAddr(c *Cluster, given, installed string) (string, error) {
	own := slices.DeleteFunc(slices.Clone(c.Peers), func(peer string) bool { return !m.IsOwn(peer) })
	switch {
	case given != "":
		addr, err := parseAddr(given)
		if err != nil {
			return "", fmt.Errorf("-advertise: %w", err)
		}
		if len(own) > 0 && !m.IsOwn(addr) {
			return "", fmt.Errorf("-advertise: this machine is %s, and not %s", own[0], addr)
		}
		return addr, nil
	case installed != "" && (len(own) == 0 || m.IsOwn(installed)):
		return installed, nil
	case len(own) == 1:
		return own[0], nil
	case len(own) > 1:
		return "", fmt.Errorf("%s are all on this machine: choose one with -advertise", strings.Join(own, ", "))
	}
	return "", fmt.Errorf("this machine has none of the addresses %s. For a further node, or one behind NAT, "+
		"give its address with -advertise. For a backup, add -backup", strings.Join(c.Peers, ", "))
}

// checkCluster returns an error if the machine has anything of another cluster, or of a newer
// version of the cluster file. A CA identifies a cluster, and is the first file that join writes.
func (m *Machine) checkCluster(c *Cluster) error {
	cas, _, err := secure.SplitPEM(m.Path(caFile), m.texts[caFile])
	if err != nil {
		return err
	}
	if slices.ContainsFunc(cas, func(ca string) bool { return slices.Contains(c.cas, ca) }) {
		err = m.checkCurrent(c)
	} else {
		err = m.checkUnused()
	}
	if err != nil {
		return fmt.Errorf("%w. Nothing was changed: see doozer help doc/production.md#if-join-refuses", err)
	}
	return nil
}

// checkUnused returns an error if the machine has been set up before.
func (m *Machine) checkUnused() error {
	for _, name := range []string{caFile, keyFile, ClientFile} {
		if m.texts[name] != "" {
			return fmt.Errorf("%s belongs to another cluster", m.Path(name))
		}
	}
	for _, name := range []string{SecretsFile, BackupFile} {
		if len(m.valuesIn(m.texts[name])) > 0 {
			return fmt.Errorf("%s has the values of another cluster", m.Path(name))
		}
	}
	old := m.valuesIn(m.texts[SettingsFile])
	for _, name := range []string{"cluster-name", "peers", "members", "listen", "advertise", "b", "tlsca", "secrets"} {
		if old[name] != "" {
			return fmt.Errorf("%s sets %s for another cluster", m.Path(SettingsFile), name)
		}
	}
	if m.hasData {
		return fmt.Errorf("%s is not empty, and may have the data of another cluster", m.DataDir)
	}
	return nil
}

// checkCurrent returns an error if the cluster file would cut the machine off from its cluster.
func (m *Machine) checkCurrent(c *Cluster) error {
	name := m.valuesIn(m.texts[SettingsFile])["cluster-name"]
	if name != "" && name != c.Name {
		return fmt.Errorf("the cluster of this machine is called %s, and not %s", name, c.Name)
	}
	if m.texts[keyFile] != "" && secure.CheckSigner(c.cas, m.texts[keyFile]) != nil {
		return errors.New("the cluster file lacks the CA that this node uses")
	}
	secrets := m.valuesIn(m.texts[SecretsFile])
	for _, name := range []string{access.RWVariable, access.ROVariable} {
		if !slices.Contains([]string{"", c.secrets[name], c.secrets[name+"_OLD"]}, secrets[name]) {
			return fmt.Errorf("the cluster file lacks the %s that this machine uses", name)
		}
	}
	return nil
}
