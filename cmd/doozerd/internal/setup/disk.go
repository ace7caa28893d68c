package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/text/textfile"
)

// fileNames returns all files in the order of writing. The CA is first, so that a second join
// recognizes an interrupted one. The settings are last, so that they never lack their secrets.
func fileNames() []string {
	return []string{caFile, keyFile, SecretsFile, ClientFile, SettingsFile, BackupFile}
}

// Read reads what the machine has. It comes before a plan.
func (m *Machine) Read(isBackup bool) error {
	m.texts = make(map[string]string)
	for _, name := range fileNames() {
		text, err := textfile.Read(m.Path(name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		m.texts[name] = text
	}

	if !isBackup {
		m.DataDir = cmp.Or(m.valuesIn(m.texts[SettingsFile])["data-dir"], m.DataDir)
	}
	entries, err := os.ReadDir(m.DataDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	m.hasData = slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != "lost+found" })
	return nil
}

// Write writes the files of a plan that differ from those on disk, and returns their names.
func (m *Machine) Write(p *Plan) (changed []string, err error) {
	err = cmp.Or(os.MkdirAll(m.Dir, 0o700), cli.SyncFolder(filepath.Dir(m.Dir)), m.createDataDir())
	if err != nil {
		return nil, err
	}
	for _, name := range fileNames() {
		text := p.texts[name]
		if text == "" || text == m.texts[name] {
			continue
		}
		mode, group := fs.FileMode(0o644), -1
		switch {
		case name == keyFile && m.Group >= 0:
			mode, group = 0o640, m.Group
		case name == keyFile, name == SecretsFile, name == ClientFile:
			mode = 0o600
		}
		err = replaceFile(m.Path(name), text, mode, group)
		if err != nil {
			return changed, fmt.Errorf("write %s: %w", m.Path(name), err)
		}
		changed = append(changed, name)
	}
	return changed, nil
}

// createDataDir creates the default data directory where no package does. Only the first join does
// so: later, a missing one is a fault that an empty one would hide.
func (m *Machine) createDataDir() error {
	if m.Group >= 0 || m.DataDir != m.Path("data") || m.texts[caFile] != "" {
		return nil
	}
	return os.MkdirAll(m.DataDir, 0o700)
}

// replaceFile writes a file atomically and durably.
func replaceFile(path, text string, mode fs.FileMode, group int) error {
	dir := filepath.Dir(path)
	f, err := os.CreateTemp(dir, ".join-")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())

	_, err = f.WriteString(text)
	err = cmp.Or(err, f.Chown(-1, group), f.Chmod(mode), f.Sync(), f.Close())
	if err != nil {
		return err
	}
	return cmp.Or(os.Rename(f.Name(), path), cli.SyncFolder(dir))
}
