package setup

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
)

// The files that a machine can have in its configuration directory.
const (
	caFile       = "ca.pem"
	keyFile      = "ca.key"
	SecretsFile  = "secrets"
	ClientFile   = "client"
	SettingsFile = "doozerd.conf"
	BackupFile   = "backup"
)

// fileNames returns the names of a machine's configuration files, in the order in which join usually
// writes them. The CA is first, so that after an interruption the next join recognizes the files as its
// cluster's. The settings follow the secrets, which they depend on.
func fileNames() []string {
	return []string{caFile, keyFile, SecretsFile, ClientFile, SettingsFile, BackupFile}
}

// Machine is the place where a node or a backup is installed.
type Machine struct {
	Dir     string // the absolute path of the configuration directory
	DataDir string // the data directory, unless the settings name another
	// Group is the group id of the node's user, which has to read the CA's key. It is -1 if the node runs
	// as the key's owner.
	Group       int
	DefaultName string // the cluster's name if the settings have none

	IsOwn func(addr string) bool // reports whether addr belongs to this machine
	// OwnIP returns the IP address of addr if it belongs to this machine and is not a loopback address.
	// Otherwise it returns "".
	OwnIP   func(addr string) string
	IsTaken func(addr string) bool // IsTaken reports whether a program other than the machine's node listens at addr.

	texts       map[string]string // the content of each existing file, by name
	settings    values            // the values in SettingsFile
	backup      values            // the variables in BackupFile
	secrets     values            // the secrets that the machine uses now
	authorities                   // the CAs that the machine uses now
	hasData     bool              // the data directory is not empty
	interrupted bool              // a join has left temporary files
}

// Path returns the path of one of the machine's files.
func (m *Machine) Path(name string) string { return filepath.Join(m.Dir, name) }

// isBackup reports whether the machine has been set up as the backup of a cluster.
func (m *Machine) isBackup() bool { return tiesToCluster(m.backup) }

// Read loads the machine's current files. Call it before any other method.
func (m *Machine) Read(isBackup bool) (err error) {
	m.texts = make(map[string]string)
	for _, name := range fileNames() {
		if m.texts[name], err = readIfExists(m.Path(name)); err != nil {
			return err
		}
	}
	m.settings, m.backup = valuesIn(m.texts[SettingsFile]), valuesIn(m.texts[BackupFile])
	m.interrupted = m.listStaged() != nil

	if !isBackup {
		m.DataDir = cmp.Or(m.settings["data-dir"], m.DataDir)
	}
	entries, err := os.ReadDir(m.DataDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	m.hasData = slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return e.Name() != "lost+found" && e.Name() != peer.BootstrapPermit
	})
	return cmp.Or(m.readSecrets(), m.readAuthorities())
}

func readIfExists(path string) (string, error) {
	text, err := textfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return text, err
}

func (m *Machine) readSecrets() error {
	text, err := readIfExists(cmp.Or(m.settings["secrets"], m.Path(SecretsFile)))
	if err != nil {
		return err
	}
	m.secrets = values{}
	variables := valuesIn(text)
	return m.AddSecrets(func(name string) string { return variables[name] })
}

// AddSecrets takes the secrets that the machine's file lacks from an environment.
func (m *Machine) AddSecrets(getenv func(string) string) error {
	for _, name := range secretNames() {
		if m.secrets[name] != "" {
			continue
		}
		s, err := secretenv.Find(getenv, name)
		if err != nil {
			return err
		}
		m.secrets[name] = s.Text
	}
	return nil
}

// readAuthorities reads the CA certificates and keys from the files that the settings name. On a machine
// that is not set up yet, it reads the files that join would write.
func (m *Machine) readAuthorities() (err error) {
	ca, key := cmp.Or(m.settings["tlsca"], m.Path(caFile)), m.Path(keyFile)
	switch {
	case m.IsNode():
		ca, key = m.settings["tlsca"], m.settings["tlscakey"]
	case m.isBackup():
		ca, key = m.backup["DOOZER_TLSCA"], ""
	}
	if m.cas, _, err = readPEM(ca); err != nil {
		return err
	}
	_, m.keys, _ = readPEM(key) // join replaces a damaged key
	slices.Reverse(m.keys)      // the signing key is first in the file, and last in m.keys
	return nil
}

func readPEM(path string) (certs, keys []string, err error) {
	text, err := readIfExists(path)
	if err != nil {
		return nil, nil, err
	}
	return secure.SplitPEM(path, text)
}

// IsNode reports whether a node has been set up here, by join or by hand.
func (m *Machine) IsNode() bool {
	return m.settings["peers"]+m.settings["listen"]+m.settings["advertise"] != ""
}

// MayHaveNode reports whether a node has been set up here, or the data directory is not empty, as after
// a node has run with the default settings.
func (m *Machine) MayHaveNode() bool { return m.IsNode() || m.hasData }

// Secret returns the value of a secret variable, such as DOOZER_RWSECRET, or "".
func (m *Machine) Secret(variable string) string { return m.secrets[variable] }

// Setting returns the value of a setting of the node, or "".
func (m *Machine) Setting(name string) string { return m.settings[name] }

// Listens returns the address at which the node listens.
func (m *Machine) Listens() string {
	return cmp.Or(m.settings["listen"], "127.0.0.1:"+proto.DefaultPort)
}

// Name returns the name of the node's cluster.
func (m *Machine) Name() string { return cmp.Or(m.settings["cluster-name"], m.DefaultName) }

// Peers returns the valid addresses in the node's setting "peers".
func (m *Machine) Peers() []string { return validAddrs(m.settings["peers"]) }

func validAddrs(list string) (peers []string) {
	for _, text := range textfile.List(list) {
		if addr, err := parseAddr(text); err == nil {
			peers = append(peers, addr)
		}
	}
	return peers
}

// Addr returns the address at which others reach the node, or "" if the settings do not show it.
func (m *Machine) Addr() string {
	if !m.IsNode() {
		return ""
	}
	if addr, err := parseAddr(cmp.Or(m.settings["advertise"], m.Listens())); err == nil {
		return addr
	}
	for _, peer := range m.Peers() {
		if portOf(peer) == portOf(m.Listens()) && m.IsOwn(peer) {
			return peer
		}
	}
	return ""
}

// tlsMode returns how the node gets its certificate.
func (m *Machine) tlsMode() tlsMode {
	switch {
	case m.settings["tlscakey"] != "":
		return tlsIssued
	case m.settings["tlscert"] != "":
		return tlsOwn
	}
	return tlsOff
}
