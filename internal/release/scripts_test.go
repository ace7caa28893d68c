package release

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// fake puts a program into PATH. It returns a function that returns the calls since the last time.
func fake(t *testing.T, name string) (calls func() string) {
	dir := t.TempDir()
	log := filepath.Join(dir, "log")
	assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\necho \"$@\" >>"+log+"\n"), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return func() string {
		text, _ := os.ReadFile(log) // there is no file if it was not called
		os.Remove(log)
		return strings.TrimSpace(string(text))
	}
}

// docker and podman know all flags with which the images are built.
func TestImageFlags(t *testing.T) {
	testenv.NeedsTool(t, "make")
	for _, builder := range []string{"docker", "podman"} {
		builds := 0
		for line := range strings.Lines(says(t, "make", "-s", "-n", "-C", "../..", "image", "CONTAINER="+builder)) {
			if words := strings.Fields(line); words[0] == builder {
				builds++
				assert.Equal(t, []string{"build", "--build-arg", "TARGETPLATFORM=linux/" + runtime.GOARCH, "-t"},
					words[1:5])
				image, _, _ := strings.Cut(words[5], ":")
				assert.T(t, strings.Contains(line, image+":v"+releaseNumber(t)), "no tag has the version:", line)
				assert.T(t, strings.Contains(line, "image.version=v"+releaseNumber(t)), "no label has the version:",
					line)
			}
		}
		assert.Equal(t, 3, builds)
	}
}

// Machines are upgraded at the same time, and the data of the nodes is in memory. Therefore only
// removing their package ends a node. doozer-etcd has no data, and an upgrade restarts it.
func TestUpgrade(t *testing.T) {
	testenv.NeedsTool(t, "dpkg-deb", "rpm")
	systemctl, invoke, users, folders := fake(t, "systemctl"), fake(t, "deb-systemd-invoke"),
		fake(t, "systemd-sysusers"), fake(t, "systemd-tmpfiles")
	for _, c := range []struct{ name, script, deb, rpm, calls string }{
		{"doozer", "postinst", "configure", "1", "daemon-reload"},
		{"doozer", "prerm", "upgrade", "1", ""},
		{"doozer", "postrm", "upgrade", "1", "daemon-reload"},
		{"doozer", "postinst", "configure", "2", "daemon-reload"},
		{"doozer", "prerm", "remove", "remove", "stop doozerd doozer-backup doozer-journal"},
		{"doozer", "prerm", "0", "0", "disable --now doozerd doozer-backup doozer-journal"},
		{"doozer", "postrm", "remove", "0", "daemon-reload"},
		{"doozer-etcd", "postinst", "configure", "configure", "daemon-reload\ntry-restart -- --no-block doozer-etcd"},
		{"doozer-etcd", "postinst", "2", "2", "daemon-reload\n--no-block try-restart doozer-etcd"},
		{"doozer-etcd", "prerm", "upgrade", "1", ""},
		{"doozer-etcd", "prerm", "remove", "remove", "stop doozer-etcd"},
		{"doozer-etcd", "prerm", "0", "0", "disable --now doozer-etcd"},
		{"doozer-etcd", "postrm", "remove", "0", "daemon-reload"},
	} {
		script := scriptIn(t, c.name, c.script, t.TempDir())
		for _, arg := range []string{c.deb, c.rpm} {
			says(t, "sh", "-c", script, c.script, arg, "1.0")
			assert.Equal(t, c.calls, strings.TrimSpace(systemctl()+"\n"+invoke()), c.name, c.script, arg)
		}
	}
	created := users()
	assert.T(t, strings.Contains(created, "doozer.conf") && strings.Contains(created, "doozer-etcd.conf"), created)
	assert.T(t, strings.Contains(folders(), "doozer.conf"))
}

// scriptIn returns a script of a package, which is the same for Debian and Red Hat. It changes
// files below root, and finds a systemd there.
func scriptIn(t *testing.T, name, script, root string) string {
	t.Helper()
	scripts := t.TempDir()
	says(t, "dpkg-deb", "-e", made(t, name, "deb"), scripts)
	says(t, "dpkg-deb", "-x", made(t, name, "deb"), root)
	text, err := os.ReadFile(filepath.Join(scripts, script))
	assert.Equal(t, nil, err)
	ofRPM := says(t, "rpm", "-qp", "--scripts", made(t, name, "rpm"))
	assert.T(t, strings.Contains(ofRPM, strings.TrimSpace(string(text))), script, ofRPM)
	return strings.NewReplacer("/run/systemd/system", root, "/etc/", root+"/etc/", "/usr/share/",
		root+"/usr/share/").Replace(string(text))
}

// The settings of the package turn recovery on. So only a new node gets them: an upgrade keeps what
// the node does.
func TestSettingsOfNewNodes(t *testing.T) {
	testenv.NeedsTool(t, "dpkg-deb", "rpm")
	_, _, _ = fake(t, "systemctl"), fake(t, "systemd-sysusers"), fake(t, "systemd-tmpfiles")
	for _, c := range []struct {
		args          []string
		before, after string
	}{
		{[]string{"configure", ""}, "", "\ndata-dir = "},
		{[]string{"1"}, "", "\ndata-dir = "},
		{[]string{"configure", ""}, "drain = 5\n", "drain = 5\n"},
		{[]string{"configure", "1.0"}, "drain = 5\n", "drain = 5\n"},
		{[]string{"2"}, "drain = 5\n", "drain = 5\n"},
		{[]string{"configure", "1.0"}, "", ""},
		{[]string{"2"}, "", ""},
	} {
		root := t.TempDir()
		script, file := scriptIn(t, "doozer", "postinst", root), root+"/etc/doozer/doozerd.conf"
		if c.before != "" {
			assert.Equal(t, nil, os.WriteFile(file, []byte(c.before), 0o600))
		}
		says(t, "sh", append([]string{"-c", script, "postinst"}, c.args...)...)
		text, err := os.ReadFile(file)
		assert.Equal(t, c.after == "", err != nil, c)
		assert.T(t, strings.Contains(string(text), c.after) && strings.HasPrefix(string(text), c.before), c,
			string(text))
	}
	flags := says(t, "rpm", "-qp", "--qf", "[%{FILENAMES} %{FILEFLAGS:fflags}\n]", made(t, "doozer", "rpm"))

	// otherwise rpm would delete the file that an older package has written
	assert.T(t, strings.Contains(flags, "/etc/doozer/doozerd.conf g\n"), flags)
}

func TestOnlyPurgeRemovesSecrets(t *testing.T) {
	text, err := os.ReadFile("remove.sh")
	assert.Equal(t, nil, err)
	for _, arg := range []string{"upgrade", "remove", "0", "1", "purge"} {
		root := t.TempDir()
		script := strings.NewReplacer("/etc/doozer", root, "/etc/", root+"/", "/run/", root+"/").Replace(string(text))
		for _, name := range []string{"ca.key", "ca.pem", "client"} {
			assert.Equal(t, nil, os.WriteFile(filepath.Join(root, name), nil, 0o600))
		}
		says(t, "sh", "-c", script, "postrm", arg)
		want := "ca.key\nca.pem\nclient\n"
		if arg == "purge" {
			want = "ca.pem\n"
		}
		assert.Equal(t, want, says(t, "ls", root), arg)
	}
}

// needrestart restarts services after an upgrade, also of a library. It does not restart nodes.
func TestNeedrestart(t *testing.T) {
	testenv.NeedsTool(t, "perl")
	conf := installed(t) + "/etc/needrestart/conf.d/doozer.conf"
	const restarts = `do $ARGV[0]; for $re (keys %{$nrconf{override_rc}}) { print $nrconf{override_rc}{$re} if "doozerd.service" =~ /$re/ }`
	assert.Equal(t, "0", says(t, "perl", "-e", restarts, conf))
}
