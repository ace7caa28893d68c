package setup

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/internal/settings"
)

func newMachine(t *testing.T, host string) *Machine {
	flags := new(flag.FlagSet)
	for _, name := range []string{"cluster-name", "peers", "members", "data-dir", "listen"} {
		flags.String(name, "", "")
	}
	settings.AddNodeAliases(flags)
	m := &Machine{Dir: t.TempDir(), Group: -1, Flags: flags, IsOwn: func(addr string) bool { return hostOf(addr) == host }}
	m.DataDir = m.Path("data")
	assert.Equal(t, nil, os.MkdirAll(m.Path("data/lost+found"), 0o700))
	return m
}

func newText(t *testing.T) string {
	text, err := NewText("prod", []string{"db1", "db2", "db3"}, 8080)
	assert.Equal(t, nil, err)
	return text
}

// join returns the node's settings, and the files that have changed.
func join(m *Machine, text, advertise string) (args, changed []string, err error) {
	c, err := Parse("file", text, m.Flags)
	if err == nil {
		err = m.Read(false)
	}
	if err != nil {
		return nil, nil, err
	}
	p, err := m.PlanNode(c, advertise, "")
	if err != nil {
		return nil, nil, err
	}
	changed, err = m.Write(p)
	return p.Args, changed, err
}

func refuses(t *testing.T, m *Machine, text, advertise, says string) {
	t.Helper()
	_, _, err := join(m, text, advertise)
	assert.T(t, err != nil && strings.Contains(err.Error(), says), says, err)
}

func TestJoinCanBeRepeated(t *testing.T) {
	m, text := newMachine(t, "db2"), newText(t)
	own := "recover = " + m.Path("disk") + "\ndrain = 60\n"
	assert.Equal(t, nil, os.WriteFile(m.Path(SettingsFile), []byte(own), 0o600))
	args, all, err := join(m, text, "")
	assert.Equal(t, nil, err)
	for _, arg := range []string{"-data-dir=" + m.Path("disk"), "-drain=60", "-advertise=db2:8046", "-listen=:8046"} {
		assert.T(t, slices.Contains(args, arg), arg, args)
	}
	_, changed, err := join(m, "\ufeff"+strings.ReplaceAll(text, "\n", "\r\n"), "")
	assert.T(t, err == nil && len(changed) == 0, err, changed)

	for done := range all { // as after a power cut
		for _, name := range all[done:] {
			assert.Equal(t, nil, os.Remove(m.Path(name)))
		}
		_, changed, err = join(m, text, "")
		assert.Equal(t, all[done:], changed, err)
	}
}

func TestOnlyFirstJoinCreatesDataDir(t *testing.T) {
	m, text := newMachine(t, "db1"), newText(t)
	for _, creates := range []bool{true, false} {
		assert.Equal(t, nil, os.RemoveAll(m.DataDir))
		_, _, err := join(m, text, "")
		assert.Equal(t, nil, err)
		_, err = os.ReadDir(m.DataDir)
		assert.Equal(t, creates, err == nil, err)
	}
}

func TestJoinLeavesOtherClustersAlone(t *testing.T) {
	text := newText(t)
	for name, content := range map[string]string{
		caFile: newText(t), SecretsFile: "export DOOZER_RWSECRET=a", SettingsFile: "a = other:8046",
		BackupFile: "DOOZER_URI=other", "data/id": "1",
	} {
		m := newMachine(t, "db1")
		assert.Equal(t, nil, os.WriteFile(m.Path(name), []byte(content), 0o600))
		refuses(t, m, text, "", "another cluster")
	}
}

func TestOldFileCannotUndoNewSecret(t *testing.T) {
	m, first := newMachine(t, "db1"), newText(t)
	both := strings.Replace(first, "DOOZER_RWSECRET=", "DOOZER_RWSECRET=new\nDOOZER_RWSECRET_OLD=", 1)
	for _, text := range []string{first, both, strings.Replace(both, "DOOZER_RWSECRET_OLD", "#", 1)} {
		_, _, err := join(m, text, "")
		assert.Equal(t, nil, err)
	}
	refuses(t, m, first, "", "lacks the DOOZER_RWSECRET")
	assert.T(t, !strings.Contains(m.texts[SecretsFile], "_OLD"))
}

func TestLaterMachineIsNoSeed(t *testing.T) {
	m, text := newMachine(t, "db0"), newText(t)
	refuses(t, m, text, "", "none of the addresses")
	refuses(t, newMachine(t, "db1"), text, "db0", "this machine is db1")
	for _, advertise := range []string{"db0", ""} {
		args, _, err := join(m, text, advertise)
		assert.T(t, slices.Contains(args, "-advertise=db0:8046"), args, err)
		assert.T(t, slices.Contains(args, "-peers=db1:8046, db2:8046, db3:8046"), args)
	}
}

func TestDamagedClusterFile(t *testing.T) {
	m, text, other := newMachine(t, "db1"), newText(t), newText(t)
	for says, damaged := range map[string]string{
		"whole file": "", "cannot be read": text[:len(text)-40], "twice": text + other,
		"does not set DOOZER_ROSECRET": strings.Replace(text, "DOOZER_RO", "#", 1),
		"letters and digits":           text + "DOOZER_RWSECRET_OLD=$(date)",
		"no setting":                   text + "pears = 1",
		"differs between machines":     text + "l = :1",
		"none of the CAs":              text + other[strings.Index(other, "-----BEGIN PRIVATE"):],
	} {
		refuses(t, m, damaged, "", says)
	}
}

func TestBackupDoesNotBecomeNode(t *testing.T) {
	m, text := newMachine(t, "db4"), newText(t)
	c, err := Parse("file", text, m.Flags)
	assert.Equal(t, nil, err)
	p, err := m.PlanBackup(c, "/ctl/backup/db4")
	assert.Equal(t, nil, err)
	_, err = m.Write(p)
	assert.Equal(t, nil, err)
	refuses(t, m, text, "db4", "sets up a backup")

	assert.Equal(t, nil, os.Remove(m.Path(BackupFile)))
	_, _, err = join(m, text, "db4")
	assert.Equal(t, nil, err)
}
