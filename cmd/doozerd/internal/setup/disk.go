package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/peer"
)

// stagePrefix begins the names of temporary files.
const stagePrefix = ".join-"

// differs reports whether a plan changes a file.
func (m *Machine) differs(p *Plan, name string) bool {
	text, isPlanned := p.texts[name]
	return isPlanned && text != m.texts[name]
}

// Changed returns the names of the files that a plan changes.
func (m *Machine) Changed(p *Plan) []string {
	return slices.DeleteFunc(fileNames(), func(name string) bool { return !m.differs(p, name) })
}

// write replaces a file. An empty text removes it.
type write struct{ name, text string }

// orderWrites returns the file writes of a plan, ordered so that the node can still start if the join is
// interrupted after any of them.
func (m *Machine) orderWrites(p *Plan) []write {
	var first, last []write
	for _, name := range m.Changed(p) {
		w := write{name, p.texts[name]}
		dropsCA := slices.ContainsFunc(m.cas, func(ca string) bool { return !strings.Contains(w.text, ca) })
		switch {
		case name == caFile && dropsCA && (m.differs(p, keyFile) || m.differs(p, SettingsFile)):
			// Trust both the old and the new CAs first, and drop the old CAs last. Until its key and
			// settings are replaced, the node still needs an old CA.
			first, last = append(first, write{name, strings.Join(m.cas, "") + w.text}), append(last, w)
		// Remove the secrets last, because the old settings may need them.
		case name == SecretsFile && valuesIn(w.text).openness() == openAll:
			last = append(last, w)
		// Write the client file last. If the old settings do not record the HTTP port, the next join after
		// an interruption reads it from the old client file.
		case name == ClientFile && m.IsNode():
			last = append(last, w)
		default:
			first = append(first, w)
		}
	}
	return append(first, last...)
}

// Write installs a plan. All files are on disk before the first one replaces another, so a full
// disk changes nothing.
func (m *Machine) Write(p *Plan) error {
	err := cmp.Or(os.MkdirAll(m.Dir, 0o700), cli.SyncFolder(filepath.Dir(m.Dir)), m.createDataDir())
	if err == nil && p.permit {
		// Write the bootstrap permit before the settings. Only a machine's first join creates the permit,
		// and once the settings exist, a repeated join is not the first.
		err = m.writePermit()
	}
	if err != nil {
		return err
	}
	defer m.removeStaged()

	writes := m.orderWrites(p)
	staged := make([]string, len(writes))
	for i, w := range writes {
		if staged[i], err = stageFile(m.Dir, w.text, m.permissionsFor(w.name)); err != nil {
			return fmt.Errorf("write %s: %w. Nothing was changed", m.Path(w.name), err)
		}
	}
	for i, w := range writes {
		if w.text == "" {
			err = os.Remove(m.Path(w.name))
		} else {
			err = os.Rename(staged[i], m.Path(w.name))
		}
		if err = cmp.Or(err, cli.SyncFolder(m.Dir)); err != nil {
			return fmt.Errorf("write %s: %w. Correct that, repeat the command, and restart the service", m.Path(w.name), err)
		}
	}
	return nil
}

// listStaged returns the paths of the temporary files, also those of an interrupted join.
func (m *Machine) listStaged() (paths []string) {
	entries, _ := os.ReadDir(m.Dir) // a missing directory has no entries
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), stagePrefix) {
			paths = append(paths, m.Path(e.Name()))
		}
	}
	return paths
}

func (m *Machine) removeStaged() {
	for _, path := range m.listStaged() {
		_ = os.Remove(path) // the next join tries again
	}
}

// StageTLS writes the CA and its key to temporary files, where a check can open them. copies maps each
// path that the plan would replace to its temporary file. The caller must call remove.
func (m *Machine) StageTLS(p *Plan) (copies map[string]string, remove func(), err error) {
	copies = make(map[string]string)
	remove = func() {
		for _, path := range copies {
			_ = os.Remove(path) // best effort, as in removeStaged
		}
	}
	dir := m.Dir // the key belongs on this disk, and not in /tmp
	for _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist); _, err = os.Stat(dir) {
		dir = filepath.Dir(dir)
	}
	for _, name := range []string{caFile, keyFile} {
		if err == nil && m.differs(p, name) {
			copies[m.Path(name)], err = stageFile(dir, p.texts[name], permissions{0o600, -1, -1})
		}
	}
	return copies, remove, err
}

// createDataDir creates the default data directory, unless the system package provides it. Only the
// first join does so: later, a missing directory is a fault that an empty directory would hide.
func (m *Machine) createDataDir() error {
	if m.Group >= 0 || m.DataDir != m.Path("data") || m.IsNode() || m.isBackup() {
		return nil
	}
	if err := os.Mkdir(m.DataDir, 0o700); errors.Is(err, fs.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	folder, _ := permissionsOf(m.Dir)
	return os.Lchown(m.DataDir, folder.user, -1)
}

// writePermit lets the node take part in the bootstrap of an empty cluster.
func (m *Machine) writePermit() error {
	// With O_EXCL, the call does not follow a symbolic link that the node's user may have put there.
	f, err := os.OpenFile(filepath.Join(m.DataDir, peer.BootstrapPermit), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err == nil {
		err = f.Close()
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("bootstrap-once needs a writable data directory: %w. Nothing was changed", err)
	}
	return cli.SyncFolder(m.DataDir)
}

// permissions are the mode, the owner and the group of a file. An id of -1 is that of this process.
type permissions struct {
	mode        fs.FileMode
	user, group int
}

// permissionsOf returns the permissions of a file, reduced to what this process can set on a new file.
func permissionsOf(path string) (p permissions, exists bool) {
	p = permissions{0o600, -1, -1}
	info, err := os.Stat(path)
	if err != nil {
		return p, false
	}
	p.mode = info.Mode().Perm()
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		p.user, p.group = int(st.Uid), int(st.Gid)
	}
	if os.Geteuid() != 0 {
		groups, _ := os.Getgroups() // on an error, only the primary group counts
		p = p.withoutRoot(append(groups, os.Getegid()))
	}
	return p, true
}

// withoutRoot returns the part of p that an unprivileged user in the given groups can set. If p's group
// is not among them, the file falls to the user's primary group, which then gets only the permissions of
// all other users.
func (p permissions) withoutRoot(groups []int) permissions {
	if slices.Contains(groups, p.group) {
		return permissions{p.mode, -1, p.group}
	}
	return permissions{p.mode&^0o070 | p.mode&0o007<<3, -1, -1}
}

// permissionsFor returns the permissions for one of the machine's files. A new file belongs to the
// directory's owner. An existing file keeps its permissions as far as permissionsOf allows, so that the
// node's user can still read it. These rules take precedence:
//   - If m.Group >= 0, the CA's key gets that group and mode 0640.
//   - Otherwise a key, secrets or client file that is open to other users gets mode 0600.
//   - If m.Group >= 0, a CA or settings file that is not world-readable becomes readable by that group.
func (m *Machine) permissionsFor(name string) permissions {
	p, exists := permissionsOf(m.Path(name))
	if !exists {
		folder, _ := permissionsOf(m.Dir)
		p.mode, p.user = 0o644, folder.user
	}
	switch {
	case name == keyFile && m.Group >= 0:
		p.mode, p.group = 0o640, m.Group
	case (name == keyFile || name == SecretsFile || name == ClientFile) && p.mode&0o007 != 0:
		p.mode = 0o600
	// The service's user has to read these two files.
	case (name == caFile || name == SettingsFile) && m.Group >= 0 && p.mode&0o004 == 0:
		p.mode, p.group = p.mode&^0o070|0o040, m.Group
	}
	return p
}

// stageFile writes a temporary file durably, and returns its path.
func stageFile(dir, text string, p permissions) (string, error) {
	f, err := os.CreateTemp(dir, stagePrefix)
	if err != nil {
		return "", err
	}
	_, err = f.WriteString(text)
	if err = cmp.Or(err, f.Chown(p.user, p.group), f.Chmod(p.mode), f.Sync(), f.Close()); err != nil {
		_ = os.Remove(f.Name()) // the first error names the cause
		return "", err
	}
	return f.Name(), nil
}

// ReplaceFile replaces a cluster file atomically and durably, unless it has changed since it was read.
// The file keeps its owner if this process is root, and is not open to all users afterwards.
func (c *Cluster) ReplaceFile(path, text string) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	p, _ := permissionsOf(path)
	p.mode &^= 0o007
	staged, err := stageFile(filepath.Dir(path), text, p)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	defer os.Remove(staged)

	if now, err := readIfExists(path); err != nil || now != c.text {
		return cmp.Or(err, fmt.Errorf("%s has changed meanwhile: repeat the command", path))
	}
	return cmp.Or(os.Rename(staged, path), cli.SyncFolder(filepath.Dir(path)))
}
