package setup

import (
	"cmp"
	"flag"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/text/secretenv"
)

func parse(text string) (*Cluster, error) {
	flags := new(flag.FlagSet)
	for _, topic := range settings.NodeTopics() {
		for _, r := range topic.Rows {
			flags.String(r.Name, "", "")
		}
	}
	return Parse("file", text, flags)
}

func newMachine(t *testing.T, hosts ...string) *Machine {
	m := &Machine{
		Dir: t.TempDir(), Group: -1, IsTaken: func(string) bool { return false },
		IsOwn: func(addr string) bool { return slices.Contains(hosts, hostOf(addr)) },
		OwnIP: func(addr string) string { return edit(hostOf(addr), "db", "10.0.0.") },
	}
	m.DataDir = m.Path("data")
	assert.Equal(t, nil, os.MkdirAll(m.Path("data/lost+found"), 0o700))
	return m
}

func newText(t *testing.T) string {
	text, err := NewText("prod", []string{"db1", "db2", "db3"}, 8080)
	assert.Equal(t, nil, err)
	return text
}

func plan(m *Machine, text string, req Request) (*Plan, error) {
	c, err := parse(text)
	if err = cmp.Or(err, m.Read(false)); err != nil {
		return nil, err
	}
	return m.PlanNode(c, req)
}

// join returns the node's settings, and the files that have changed.
func join(m *Machine, text, advertise string) (args, changed []string, err error) {
	p, err := plan(m, text, Request{Advertise: advertise})
	if err != nil {
		return nil, nil, err
	}
	return (&Cluster{settings: valuesIn(p.texts[SettingsFile])}).Args(), m.Changed(p), m.Write(p)
}

func install(t *testing.T, m *Machine, text string, req Request) *Plan {
	t.Helper()
	p, err := plan(m, text, req)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, cmp.Or(m.Write(p), m.Read(false)))
	return p
}

func put(t *testing.T, m *Machine, name, text string) {
	assert.Equal(t, nil, cmp.Or(os.WriteFile(m.Path(name), []byte(text), 0o600), m.Read(false)))
}

func edit(text string, pairs ...string) string { return strings.NewReplacer(pairs...).Replace(text) }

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
		"line breaks":                  strings.Join(strings.Fields(text), " "),
		"command line only":            text + "check = true",
		"no setting":                   text + "pears = 1",
		"differs between machines":     text + "l = :1",
		"none of the CAs":              text + other[strings.Index(other, "-----BEGIN PRIVATE"):],
	} {
		refuses(t, m, damaged, "", says)
	}
}

func TestBackupDoesNotBecomeNode(t *testing.T) {
	m, text := newMachine(t, "db4"), newText(t)
	c, err := parse(text)
	assert.Equal(t, nil, err)
	p, err := m.PlanBackup(c, "/ctl/backup/db4", false)
	assert.Equal(t, nil, err)
	err = m.Write(p)
	assert.Equal(t, nil, err)
	refuses(t, m, text, "db4", "sets up a backup")

	assert.Equal(t, nil, os.Remove(m.Path(BackupFile)))
	_, _, err = join(m, text, "db4")
	assert.Equal(t, nil, err)
}

func TestNodeFollowsFile(t *testing.T) {
	for _, hasRecord := range []bool{true, false} {
		m, text := newMachine(t, "db2", "new2"), newText(t)
		install(t, m, text, Request{})
		conf := m.texts[SettingsFile]
		if !hasRecord {
			conf, _, _ = strings.Cut(conf, recordPrefix)
		}
		put(t, m, SettingsFile, conf+"; mine\ntimeout = 5\n")
		_, changed, err := join(m, text, "")
		assert.T(t, err == nil && len(changed) == 0, err, changed)

		moved := edit(text, "db2:8046", "new2:9046", "= 8080", "= 9080")
		p := install(t, m, moved+"fill = 1\n", Request{})
		assert.Equal(t, []string{"new2:9046", ":9046", ":9080", "1"}, []string{m.Addr(), m.Listens(), m.httpAddr(), m.Setting("fill")})
		assert.Equal(t, Restart, p.Effect)
		assert.Equal(t, !hasRecord, slices.Equal(p.Kept, []string{"timeout"}))

		p = install(t, m, edit(moved, "DOOZER_METRICS", "#"), Request{})
		assert.Equal(t, []string{"fill: removed (was 1)", "DOOZER_METRICS_SECRET: removed"}, p.Changes)
		assert.Equal(t, "5", m.Setting("timeout"))
		assert.T(t, !strings.Contains(m.texts[SecretsFile], "METRICS"))

		put(t, m, SettingsFile, edit(m.texts[SettingsFile], ":9080", ":81", "= :9046", "= 10.9.9.9:9046"))
		install(t, m, text, Request{})
		assert.Equal(t, []string{"10.9.9.9:8046", ":81"}, []string{m.Listens(), m.httpAddr()})
		assert.T(t, strings.Contains(m.texts[ClientFile], "https://db1:8080, https://db2:81,"))

		p = install(t, m, edit(text, "db1:", "x1:", "db2:", "x2:", "db3:", "x3:"), Request{})
		assert.T(t, strings.Contains(p.Warning, "second cluster") && p.Effect == NoRestart, p.Warning)
	}
}

func TestNodesOnOneHostCannotShareAPort(t *testing.T) {
	const ports = "etcd = :2379\ndns = :5353\n"
	apart, together := newText(t), edit(newText(t), "db2:8046", "db1:8047")
	for text, lines := range map[string]int{apart + ports: 0, together: 0, together + ports: 2} {
		p := install(t, newMachine(t, "db1"), text, Request{Advertise: "db1:8046"})
		assert.Equal(t, lines, strings.Count(p.Warning, "db1:8047 is on this host"), p.Warning)
		assert.Equal(t, lines > 0, strings.Contains(p.Warning, "etcd = :2379"), p.Warning)
	}
}

func TestFollowerStaysOne(t *testing.T) {
	m, text := newMachine(t, "db9"), newText(t)
	for _, req := range []Request{{Advertise: "db9", Follower: true}, {}} {
		install(t, m, text, req)
		assert.Equal(t, "", m.Setting("data-dir")+m.Setting("members"))
	}
	install(t, m, edit(text, "db3:", "db9:"), Request{}) // as a member of a diskless cluster
	assert.Equal(t, []string{"", "3"}, []string{m.Setting("data-dir"), m.Setting("members")})
}

// steps returns a file before a rotation, and after each of its steps.
func steps(t *testing.T, text string) (all []string) {
	for {
		c, err := parse(text)
		assert.Equal(t, nil, err)
		if all = append(all, text); len(all) > 1 && c.NextStep() == Begin {
			return all
		}
		text, err = c.Rotate()
		assert.Equal(t, nil, err)
	}
}

// No earlier or truncated file changes a machine. At each step, the machine can write the file again.
func TestRotationOnlyAdvances(t *testing.T) {
	m, all := newMachine(t, "db1"), steps(t, newText(t)+"fill = 1\n")
	assert.Equal(t, 4, len(all))
	for i, text := range all {
		p := install(t, m, text, Request{})
		assert.Equal(t, i != 2, p.Effect == Restart)
		for _, stale := range all[:i] {
			refuses(t, m, stale, "", "")
		}
		lines := strings.SplitAfter(text, "\n")
		for n := 0; i > 0 && n < len(lines)-1; n++ {
			refuses(t, m, strings.Join(lines[:n], ""), "", "")
		}

		again, _ := m.Describe(Members{m.Peers(), 3})
		_, changed, err := join(m, again, "")
		assert.T(t, err == nil && len(changed) == 0, err, changed)
		steps(t, again)
	}
	for _, line := range strings.Split(all[0], "\n") {
		if _, secret, ok := strings.Cut(line, "SECRET="); ok {
			assert.T(t, !strings.Contains(all[3], secret), line)
		}
	}
}

// Nodes accept both metrics secrets between the two restarts of a rotation.
func TestMetricsSecretsOverlap(t *testing.T) {
	all := steps(t, newText(t))
	before, _ := parse(all[0])
	after, _ := parse(all[3])
	old, next := []byte(before.Secret(secretenv.MetricsVariable)), []byte(after.Secret(secretenv.MetricsVariable))
	for i, text := range all {
		c, _ := parse(text)
		node, err := access.FromEnv(c.Secret)
		assert.Equal(t, nil, err)
		_, readsFiles := node.Grant(next)
		assert.Equal(t, []bool{i < 3, i > 0, false}, []bool{node.IsForMetrics(old), node.IsForMetrics(next), readsFiles}, i)
	}
}

// A machine that has missed a whole rotation has a key with its CA after each write.
func TestInterruptedJoin(t *testing.T) {
	all := steps(t, newText(t))
	last, _ := parse(all[3])
	for _, text := range []string{all[3], edit(all[3], last.signingKey(), "tls = own\n")} {
		m := newMachine(t, "db1")
		install(t, m, all[0], Request{})
		p, err := plan(m, text, Request{Force: true})
		assert.Equal(t, nil, err)
		for _, w := range m.orderWrites(p) {
			put(t, m, w.name, w.text)
			assert.T(t, m.signer() >= 0 || m.tlsMode() == tlsOwn, w.name)
		}
		assert.Equal(t, 0, len(m.Changed(p)))
	}
}

func TestRestartAfterInterruptedJoin(t *testing.T) {
	m, all := newMachine(t, "db1"), steps(t, newText(t))
	before := install(t, m, all[0], Request{})
	install(t, m, all[1], Request{})
	put(t, m, stagePrefix+"1", m.texts[ClientFile]) // the last rename is missing
	put(t, m, ClientFile, before.Text(ClientFile))
	assert.Equal(t, Restart, install(t, m, all[1], Request{}).Effect)
	assert.Equal(t, 0, len(m.listStaged()))
}

func TestNodeStaysOnItsInterface(t *testing.T) {
	m, text := newMachine(t, "10.0.0.1", "db1"), newText(t)
	install(t, m, edit(text, "db1:", "10.0.0.1:"), Request{})
	put(t, m, SettingsFile, edit(m.texts[SettingsFile], "= :", "= 10.0.0.1:"))
	install(t, m, text, Request{})
	assert.Equal(t, []string{"db1:8046", "10.0.0.1:8046", "10.0.0.1:8080"}, []string{m.Addr(), m.Listens(), m.httpAddr()})
}

func TestSeveralAddressesOnOneHost(t *testing.T) {
	m, text := newMachine(t, "db1", "db4", "db5"), newText(t)
	install(t, m, text, Request{})
	p := install(t, m, edit(text, "db1:", "db4:", "db2:", "db5:"), Request{})
	assert.T(t, p.Addr == "db1:8046" && strings.Contains(p.Warning, "-advertise"), p.Addr, p.Warning)

	spare := newMachine(t, "db1", "db4") // next to a stopped member
	install(t, spare, text, Request{Advertise: "db4"})
	put(t, spare, SettingsFile, edit(spare.texts[SettingsFile], "= :", "= 10.0.0.4:"))
	assert.Equal(t, "db4:8046", install(t, spare, text, Request{}).Addr)
}

func TestOldSecretInItsOwnFileGoes(t *testing.T) {
	m, text := newMachine(t, "db1"), newText(t)
	install(t, m, text, Request{})
	put(t, m, "old", "leaked\n")
	put(t, m, SecretsFile, m.texts[SecretsFile]+"DOOZER_RWSECRET_OLD_FILE="+m.Path("old")+"\n")
	assert.Equal(t, []string{"DOOZER_RWSECRET_OLD: removed"}, install(t, m, text, Request{}).Changes)
	assert.Equal(t, "", m.Secret("DOOZER_RWSECRET_OLD"))
}

func TestPartialRotationIsNotBegin(t *testing.T) {
	text := newText(t)
	all := steps(t, text)
	for text, want := range map[string]bool{
		all[1]: true, all[2]: true, text + "DOOZER_ROSECRET_OLD=a": false,
		text + "DOOZER_ROSECRET_OLD=a\nDOOZER_RWSECRET_OLD=b": false,
	} {
		c, err := parse(text)
		assert.Equal(t, nil, err)
		taken, err := c.HasTaken(Begin)
		assert.T(t, taken == want && (err == nil) == want, want, err)
	}
}

func TestBackupWithoutReport(t *testing.T) {
	m := newMachine(t, "db4")
	c, _ := parse(steps(t, newText(t))[1])
	err := c.CheckBackup(ctl.BackupRotation{})
	assert.T(t, err != nil && strings.Contains(err.Error(), "has not taken"), err)

	put(t, m, BackupFile, "BACKUP_FLAGS=-keep 5\n")
	p, err := m.PlanBackup(c, "/ctl/backup/b", true)
	assert.T(t, err == nil && strings.Contains(p.Warning, "-report"), err)

	p, err = m.PlanBackup(c, "/ctl/backup/b", false)
	assert.Equal(t, nil, err)
	assert.Equal(t, "-keep 5 -report /ctl/backup/b", p.BackupFlags)
}

func TestFirstJoinKeepsFlagsOfBackup(t *testing.T) {
	c, err := parse(newText(t))
	assert.Equal(t, nil, err)
	const flags = "BACKUP_FLAGS=\"--report=/ctl/backup/a -keep-age 2160h\"\nGOMAXPROCS=1\n"
	m := newMachine(t, "db4")
	assert.Equal(t, nil, os.RemoveAll(m.DataDir))
	put(t, m, BackupFile, flags)
	put(t, m, SecretsFile, "GOMEMLIMIT=1GiB\n")
	p, err := m.PlanBackup(c, "/ctl/backup/b", false)
	assert.Equal(t, nil, err)
	assert.Equal(t, []any{"/ctl/backup/a", 0, ""}, []any{p.ReportPath(), len(p.Changes), p.Warning})
	assert.T(t, strings.HasPrefix(p.Text(BackupFile), flags), p.Text(BackupFile))
	assert.Equal(t, nil, m.Write(p))
	_, err = os.Stat(m.DataDir)
	assert.Equal(t, nil, err)

	for _, line := range []string{"DOOZER_URI=other", "BACKUP_FLAGS=-a other", "BACKUP_FLAGS=--client-file=/other"} {
		m := newMachine(t, "db4")
		put(t, m, BackupFile, line+"\n")
		_, err := m.PlanBackup(c, "/ctl/backup/b", false)
		assert.T(t, err != nil && strings.Contains(err.Error(), "another cluster"), line, err)
	}
}

func TestPermissions(t *testing.T) {
	assert.Equal(t, permissions{0o640, -1, 7}, permissions{0o640, 0, 7}.withoutRoot([]int{20, 7}))
	assert.Equal(t, permissions{0o600, -1, -1}, permissions{0o640, 0, 7}.withoutRoot([]int{20}))

	m := newMachine(t, "db1")
	m.Group = os.Getegid()
	put(t, m, SettingsFile, "drain = 60\n")
	install(t, m, newText(t), Request{})
	for name, mode := range map[string]os.FileMode{
		SettingsFile: 0o640, keyFile: 0o640, caFile: 0o644, SecretsFile: 0o600, ClientFile: 0o600,
	} {
		p, _ := permissionsOf(m.Path(name))
		assert.Equal(t, mode, p.mode, name)
	}
}

func TestRootJoinsForOwnerOfFolder(t *testing.T) {
	m := newMachine(t, "db1")
	if err := os.Chown(m.Dir, 4321, -1); err != nil {
		t.Skip("needs root:", err)
	}
	assert.Equal(t, nil, os.Rename(m.DataDir, m.Path("aside")))
	install(t, m, newText(t), Request{})
	for _, name := range []string{"data", SecretsFile, keyFile} {
		info, err := os.Stat(m.Path(name))
		assert.T(t, err == nil && info.Sys().(*syscall.Stat_t).Uid == 4321, name, err)
	}
}

func TestClustersSetUpByHand(t *testing.T) {
	issued, err := parse(newText(t))
	assert.Equal(t, nil, err)
	for _, c := range []struct{ tls, secrets string }{
		{"", ""}, {"", "DOOZER_RWSECRET='a $b'\n"},
		{"tlsca = DIR/corp.pem\ntlscert = n.pem\ntlskey = n.key\ntlsclients = true\n", "DOOZER_RWSECRET=a\nDOOZER_ROSECRET=b\n"},
	} {
		m := newMachine(t, "db1")
		put(t, m, "data/id", "1")
		put(t, m, "corp.pem", issued.cas[0])
		put(t, m, SecretsFile, c.secrets)
		put(t, m, SettingsFile, edit("c = prod\nl = :8046\nw = :81\na = db1:8046\na = db2:8046\nmembers = 2\n"+
			"recover = DIR/data\nfill = 1\ndns = 10.0.0.1:53\n"+c.tls, "DIR", m.Dir))
		before, secrets := m.settings, m.secrets
		refuses(t, m, newText(t), "", "another cluster")

		text, own := m.Describe(Members{m.Peers(), 2})
		assert.Equal(t, []string{"dns"}, own)
		for n := range len(text) - 1 {
			_, err := parse(text[:n])
			assert.NotEqual(t, nil, err, text[:n])
		}
		install(t, m, text, Request{})
		assert.Equal(t, secrets, m.secrets)
		for name, value := range before {
			assert.Equal(t, value, m.Setting(name), name)
		}
		fresh := newMachine(t, "db2")
		install(t, fresh, text, Request{})
		assert.Equal(t, []any{m.tlsMode(), ":81", "1", secrets}, []any{fresh.tlsMode(), fresh.httpAddr(), fresh.Setting("fill"), fresh.secrets})

		backup := newMachine(t, "db4")
		for range 2 {
			cluster, _ := parse(text)
			p, err := backup.PlanBackup(cluster, "/ctl/backup/b", false)
			assert.Equal(t, nil, cmp.Or(err, backup.Write(p), backup.Read(true)))
		}

		if c.tls != "" {
			plain := edit(text, "tls = own", "tls = false", issued.cas[0], "")
			refuses(t, m, plain, "", "turn off TLS")
			refuses(t, m, edit(text, "tlsclients", "#"), "", "drops tlsclients")
			refuses(t, m, text+"open-writes = true", "", "sets open-writes")
			refuses(t, m, edit(text, "DOOZER_ROSECRET=b", "open = reads"), "", "lacks the DOOZER_ROSECRET")
			assert.Equal(t, 3, len(steps(t, text)))
			install(t, m, plain, Request{Force: true})
			assert.Equal(t, tlsOff, m.tlsMode())
		}
	}
}

func TestURLOfReplacement(t *testing.T) {
	m, text := newMachine(t, "db1"), newText(t)
	install(t, m, text, Request{})
	text = edit(text, "db3:8046", "db3:8047")
	for _, reported := range []map[string]int{{"db3:8047": 9000}, nil} {
		p := install(t, m, text, Request{HTTPPorts: reported})
		assert.Equal(t, "https://db1:8080, https://db2:8080, https://db3:9000", valuesIn(p.Text(ClientFile))["urls"])
	}
}

func TestBackupTextHasNoKey(t *testing.T) {
	const open = "cluster-name = a\npeers = db1\nmembers = 1\nhttp-port = 80\ntls = false\nopen = all\n"
	for _, text := range []string{newText(t), newText(t) + "DOOZER_RWSECRET_OLD='a b'\n", open} {
		whole, err := parse(text)
		assert.Equal(t, nil, err)
		part, err := parse(whole.BackupText())
		assert.Equal(t, nil, err)
		assert.T(t, !strings.Contains(part.Text(), "PRIVATE KEY"))

		m := newMachine(t)
		assert.Equal(t, nil, m.Read(true))
		p, err := m.PlanBackup(whole, "/ctl/backup/z", false)
		assert.Equal(t, nil, cmp.Or(err, m.Write(p), m.Read(true)))
		p, err = m.PlanBackup(part, "/ctl/backup/z", false)
		assert.Equal(t, nil, err)
		assert.Equal(t, 0, len(m.Changed(p)))
	}
}

func TestSettingsOfNewClusterNameTheirCommands(t *testing.T) {
	m, text := newMachine(t, "db2"), newText(t)
	install(t, m, text+"fast-writes = true\n", Request{})
	p := install(t, m, edit(text, "members = 3", "members = 5"), Request{})
	assert.Equal(t, NoRestart, p.Effect)
	assert.T(t, strings.HasSuffix(p.Hints[0], ctl.Durable+" true") && strings.Contains(p.Hints[1], "members add"), p.Hints)
}

func TestQuotesInBackupFlags(t *testing.T) {
	p := Plan{BackupFlags: `-report "/ctl/backup/a"  -x='b -report $1' -y "it's" -z ''`}
	assert.Equal(t, []string{"-report", "/ctl/backup/a", "-x=b -report $1", "-y", "it's", "-z", ""}, p.BackupArgs())
	assert.Equal(t, "/ctl/backup/a", p.ReportPath())
}

// An empty value is probably a variable that was not set, so it turns off no protection.
func TestEmptySettings(t *testing.T) {
	text := newText(t)
	refuses(t, newMachine(t, "db1"), text+"bootstrap-once =\n", "", "-bootstrap-once: the value is empty")
	for _, line := range []string{"bootstrap-once = false\n", "loglevel =\n"} {
		install(t, newMachine(t, "db1"), text+line, Request{})
	}
}

// open-reads needs -force only at a node that has a secret for reads.
func TestJoinWithOpenReads(t *testing.T) {
	closed, m := newText(t), newMachine(t, "db1")
	install(t, m, closed, Request{})
	refuses(t, m, closed+"open-reads = true\n", "", "would turn off authentication")
	install(t, m, closed+"open-reads = true\n", Request{Force: true})

	open, m := edit(closed, secretenv.ROVariable+"=", "open = reads\n# "), newMachine(t, "db1")
	install(t, m, open, Request{})
	install(t, m, open+"open-reads = true\n", Request{})
}
