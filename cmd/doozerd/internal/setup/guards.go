package setup

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/text/secretenv"
)

// checkCluster returns all reasons why a cluster file does not fit the machine. force overrides them,
// except that a node with data never joins a cluster of another name.
func (m *Machine) checkCluster(c *Cluster, force bool) error {
	var renamed error
	if m.IsNode() && m.Name() != c.Name {
		renamed = fmt.Errorf("the cluster of this machine is called %s, and not %s", m.Name(), c.Name)
	}
	switch {
	case force && m.hasData:
		return renamed
	case force:
		return nil
	case !m.belongsTo(c):
		return m.checkUnused()
	}
	return errors.Join(renamed, m.checkAuthorities(c), m.checkSecrets(c))
}

// belongsTo reports whether the machine shares a CA or the read-write secret with a cluster. A machine
// that has neither is matched by the cluster's name and addresses.
func (m *Machine) belongsTo(c *Cluster) bool {
	secret := m.secrets[secretenv.RWVariable]
	if m.cas != nil || secret != "" {
		return slices.ContainsFunc(m.cas, c.trusts) || secret != "" && c.accepts(secretenv.RWVariable, secret)
	}
	_, hasJoined := m.readRecord()
	isNode := m.Name() == c.Name && (hasJoined || c.listsAny(append(m.Peers(), m.Addr(), m.Listens())))
	return !c.HasTLS() && (isNode || c.listsAny(validAddrs(m.backup["DOOZER_URI"])))
}

// accepts reports whether secret is the current or the previous (_OLD) value of a secret variable.
func (c *Cluster) accepts(variable, secret string) bool {
	return secret == c.secrets[variable] || secret == c.secrets[variable+"_OLD"]
}

func (c *Cluster) listsAny(addrs []string) bool {
	return slices.ContainsFunc(addrs, func(addr string) bool { return slices.Contains(c.Peers, addr) })
}

// checkUnused returns an error if the machine has been set up before.
func (m *Machine) checkUnused() error {
	var errs []error
	for _, name := range []string{caFile, keyFile, ClientFile} {
		if m.texts[name] != "" {
			errs = append(errs, fmt.Errorf("%s belongs to another cluster", m.Path(name)))
		}
	}
	for _, name := range []string{SecretsFile, BackupFile} {
		if tiesToCluster(valuesIn(m.texts[name])) {
			errs = append(errs, fmt.Errorf("%s has the values of another cluster", m.Path(name)))
		}
	}
	for _, name := range settings.NodeNames(settings.TiesMachine) {
		if m.settings[name] != "" {
			errs = append(errs, fmt.Errorf("%s sets %s for another cluster", m.Path(SettingsFile), name))
			break
		}
	}
	if m.hasData {
		errs = append(errs, fmt.Errorf("%s is not empty, and may have the data of another cluster", m.DataDir))
	}
	if m.IsNode() {
		errs = append(errs, errors.New(`if the cluster is the same, the file is from a second "doozerd init", `+
			`or the file or the machine has missed a rotation: "doozerd cluster-file" on a member writes the current one`))
	}
	return errors.Join(errs...)
}

// tiesToCluster reports whether a service's environment variables are specific to a cluster, as an
// address or a secret is. It ignores others, such as the retention of a backup: an operator can set them
// before the first join.
func tiesToCluster(variables values) bool {
	isOwn := func(name string) bool { return strings.Contains(name, "DOOZER") }
	isGiven := func(flag string) bool { return flagIn(variables[backupFlags], flag) != "" }
	return slices.ContainsFunc(variables.names(), isOwn) || slices.ContainsFunc([]string{"a", "client-file", "node"}, isGiven)
}

// checkAuthorities returns an error if the cluster file's TLS mode or CAs would cut the machine off from
// its cluster, turn TLS off, or undo a rotation.
func (m *Machine) checkAuthorities(c *Cluster) error {
	switch {
	case m.cas != nil && !c.HasTLS():
		return errors.New("the cluster file would turn off TLS")
	case m.IsNode() && m.tlsMode() == tlsOff && c.HasTLS():
		return errors.New("the cluster file would turn on TLS, which nodes without it refuse")
	case m.keys != nil && c.indexOfKey(m.signingKey()) < 0, m.cas != nil && !slices.ContainsFunc(m.cas, c.trusts):
		return errors.New("the cluster file lacks the CA that this node uses")
	case c.isBefore(m.authorities):
		return errors.New("the cluster file would undo a rotation of the CA")
	}
	return nil
}

// checkSecrets returns an error if the cluster file lacks a secret that the machine uses, or would undo
// a rotation.
func (m *Machine) checkSecrets(c *Cluster) (err error) {
	for _, name := range []string{secretenv.RWVariable, secretenv.ROVariable} {
		switch own, old := m.secrets[name], c.secrets[name+"_OLD"]; {
		case own == "":
		case !c.accepts(name, own):
			err = errors.Join(err, fmt.Errorf("the cluster file lacks the %s that this machine uses", name))
		case own == c.secrets[name] && old != "" && old != m.secrets[name+"_OLD"]:
			err = errors.Join(err, fmt.Errorf("the cluster file would undo a rotation of %s", name))
		}
	}
	return err
}

// checkAccess returns an error if the next settings would turn off authentication that a node has.
func (m *Machine) checkAccess(next values) (err error) {
	for _, name := range settings.NodeNames(settings.OpensAccess) {
		if name == "open-reads" && m.secrets[secretenv.ROVariable] == "" {
			continue // the file also has "open = reads", and the machine has no secret for reads to lose
		}
		if m.IsNode() && m.secrets[secretenv.RWVariable] != "" && next.isOn(name) && !m.settings.isOn(name) {
			err = errors.Join(err, fmt.Errorf("the cluster file would turn off authentication: it sets %s", name))
		}
	}
	for _, name := range settings.NodeNames(settings.GuardsAccess) {
		if m.settings.isOn(name) && !next.isOn(name) {
			err = errors.Join(err, fmt.Errorf("the cluster file would turn off authentication: it drops %s", name))
		}
	}
	return err
}
