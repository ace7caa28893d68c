package release

import (
	"debug/elf"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

var packages = flag.String("packages", "", "the folder with the packages to look into (make packages)")

// names are the packages. The first one has the nodes.
var names = []string{"doozer", "doozer-etcd"}

// made returns the path of a package of a kind.
func made(t *testing.T, name, kind string) string {
	t.Helper()
	if *packages == "" {
		t.Skip("make packages")
	}
	return filepath.Join(*packages, name+"_"+runtime.GOARCH+"."+kind)
}

// says runs a command that must succeed, and returns its output.
func says(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// installed unpacks some packages for Debian, or all, and returns the directory that stands for the
// machine's root.
func installed(t *testing.T, some ...string) string {
	t.Helper()
	testenv.NeedsTool(t, "dpkg-deb")
	if len(some) == 0 {
		some = names
	}
	root := t.TempDir()
	for _, name := range some {
		says(t, "dpkg-deb", "-x", made(t, name, "deb"), root)
	}
	t.Setenv("PATH", filepath.Join(root, "usr/bin")+":"+os.Getenv("PATH"))
	return root
}

var programs = []string{"doozer", "doozerd", "doozer-backup", "doozer-etcd"}

// The programs run without other files, and know their version. The settings in the package are
// valid.
func TestPrograms(t *testing.T) {
	root := installed(t)
	for _, name := range programs {
		f, err := elf.Open(filepath.Join(root, "usr/bin", name))
		assert.Equal(t, nil, err)
		libs, err := f.ImportedLibraries()
		assert.Equal(t, nil, err)
		assert.Equal(t, 0, len(libs), libs)
		f.Close()
	}

	version := strings.Fields(says(t, "doozerd", "-v"))[1]
	for _, name := range programs {
		for _, option := range []string{"-v", "-version", "--version"} {
			assert.Equal(t, []string{name, version}, strings.Fields(says(t, name, option))[:2], option)
		}
	}

	for _, name := range names {
		assert.Equal(t, packageVersion(version)+"-1\n", says(t, "dpkg-deb", "-f", made(t, name, "deb"), "Version"))
		assert.Equal(t, packageVersion(version), says(t, "rpm", "-qp", "--qf", "%{VERSION}", made(t, name, "rpm")))
	}
	assert.Equal(t, "ok\n", says(t, "doozerd", "-check", "-config", root+"/usr/share/doozer/doozerd.conf",
		"-l", "127.0.0.1:0", "-w", "false", "-recover", t.TempDir()))
}

// Only root can read the secrets. What an operator writes into these files is kept when the package
// is upgraded.
func TestSettingsFiles(t *testing.T) {
	root := installed(t)
	for _, name := range []string{"secrets", "etcd"} {
		info, err := os.Stat(root + "/etc/doozer/" + name)
		assert.Equal(t, nil, err)
		assert.Equal(t, os.FileMode(0o600), info.Mode())
	}
	assert.Equal(t,
		"/etc/doozer/backup\n/etc/doozer/journal\n/etc/doozer/secrets\n/etc/needrestart/conf.d/doozer.conf\n",
		says(t, "dpkg-deb", "-I", made(t, "doozer", "deb"), "conffiles"))
	assert.Equal(t, "/etc/doozer/etcd\n", says(t, "dpkg-deb", "-I", made(t, "doozer-etcd", "deb"), "conffiles"))
}

func TestAlertsDashboardAndManual(t *testing.T) {
	root := installed(t) + "/usr/share/"
	pages, err := filepath.Glob("../../doc/*.md")
	assert.T(t, err == nil && len(pages) > 10, pages)
	for _, pattern := range []string{"../../doc/commands/*", "../../doc/images/*"} {
		more, err := filepath.Glob(pattern)
		assert.T(t, err == nil && len(more) > 3, more)
		pages = append(pages, more...)
	}
	pages = append(pages, "../../client/README.md", "../../client/python/README.md", "../../client/typescript/README.md")
	for _, source := range append(pages, "../../README.md", "../../doc/prometheus/alerts.yml", "../../doc/grafana/doozer.json") {
		want, err := os.ReadFile(source)
		assert.Equal(t, nil, err)
		got, err := os.ReadFile(root + "doc/doozer/" + strings.TrimPrefix(source, "../../"))
		assert.T(t, err == nil && string(got) == string(want), source, err)
	}
	says(t, "ls", root+"doozer/alerts.yml", root+"doozer/doozer.json")
}

func TestManualPages(t *testing.T) {
	testenv.NeedsTool(t, "man")
	root := installed(t)
	for _, name := range programs {
		text := says(t, "man", "-M", root+"/usr/share/man", name)
		assert.T(t, strings.Contains(text, "Doozer Manual") && strings.Contains(text, "EXIT STATUS"), text)
	}
}

func TestCompletion(t *testing.T) {
	testenv.NeedsTool(t, "bash", "fish", "zsh")
	root := installed(t) + "/usr/share/"
	bash := says(t, "bash", "-c", `. "$1" && _doozerd doozerd -log && printf '%s\n' "${COMPREPLY[@]}" | sort`,
		"-", root+"bash-completion/completions/doozerd")
	assert.Equal(t, "-logformat\n-loglevel\n", bash)
	says(t, "bash", "-n", root+"bash-completion/completions/doozer")
	fish := says(t, "fish", "-c", `source $argv[1]; complete -C "doozerd -log"`,
		root+"fish/vendor_completions.d/doozerd.fish")
	assert.Equal(t, "-logformat\n-loglevel\n", fish)
	fish = says(t, "fish", "-c", `source $argv[1]; complete -C "doozer getd"`,
		root+"fish/vendor_completions.d/doozer.fish")
	assert.T(t, strings.HasPrefix(fish, "getdir"), fish)
	bash = says(t, "bash", "-c", `. "$1" && _doozer-etcd doozer-etcd -cert && printf '%s\n' "${COMPREPLY[@]}" | sort`,
		"-", root+"bash-completion/completions/doozer-etcd")
	assert.Equal(t, "-cert\n-cert-file\n", bash)
	fish = says(t, "fish", "-c", `source $argv[1]; complete -C "doozer-etcd -adv"`,
		root+"fish/vendor_completions.d/doozer-etcd.fish")
	assert.Equal(t, "-advertise\n", fish)
	says(t, "zsh", "-n", root+"zsh/vendor-completions/_doozerd",
		root+"zsh/vendor-completions/_doozer", root+"zsh/vendor-completions/_doozer-etcd")
}

// systemd accepts the units, and they confine the programs that they start.
func TestUnits(t *testing.T) {
	testenv.NeedsTool(t, "systemd-analyze")
	root := installed(t)
	for _, name := range []string{"doozerd", "doozer-journal", "doozer-backup", "doozer-etcd"} {
		unit := root + "/usr/lib/systemd/system/" + name + ".service"
		text, err := os.ReadFile(unit)
		assert.Equal(t, nil, err)
		// systemd checks that the programs exist
		there := strings.ReplaceAll(string(text), "/usr/bin/", root+"/usr/bin/")
		assert.Equal(t, nil, os.WriteFile(unit, []byte(there), 0o644))
		says(t, "systemd-analyze", "verify", "--man=no", unit)
		says(t, "systemd-analyze", "security", "--offline=yes", "--threshold=15", unit)
	}
}

// The packages for Red Hat have the same files, and no trace of the machine that built them.
func TestRPM(t *testing.T) {
	for _, name := range names {
		checkRPM(t, name)
	}
}

func checkRPM(t *testing.T, name string) {
	t.Helper()
	of := func(files string) map[string]bool {
		all := map[string]bool{}
		for path := range strings.FieldsSeq(files) {
			all[strings.Replace(path, "vendor-completions/", "site-functions/", 1)] = true
		}
		delete(all, "/usr/share/doc/"+name+"/changelog.Debian.gz")
		return all
	}

	deb, rpm := installed(t, name), made(t, name, "rpm")
	files := strings.ReplaceAll(says(t, "find", deb, "!", "-type", "d"), deb, "")
	folders := rpmFolders(t, rpm)
	inRPM := of(says(t, "rpm", "-qlp", rpm))
	for path := range folders {
		delete(inRPM, path)
	}
	delete(inRPM, "/etc/doozer/doozerd.conf") // install.sh writes it
	assert.Equal(t, of(files), inRPM)
	assert.Equal(t, "localhost", says(t, "rpm", "-qp", "--qf", "%{BUILDHOST}", rpm))
}

// rpmFolders returns the folders that the package for Red Hat owns.
func rpmFolders(t *testing.T, rpm string) map[string]bool {
	t.Helper()
	folders := map[string]bool{}
	for line := range strings.Lines(says(t, "rpm", "-qp", "--qf", "[%{FILEMODES:perms} %{FILENAMES}\n]", rpm)) {
		if mode, path, _ := strings.Cut(strings.TrimSpace(line), " "); mode[0] == 'd' {
			folders[path] = true
		}
	}
	return folders
}

// rpm removes only directories that the package owns. Each directory is either the package's, or
// part of every system with systemd.
func TestRPMLeavesNoFolders(t *testing.T) {
	system := []string{"/", "/etc", "/usr", "/usr/bin", "/usr/lib", "/usr/lib/systemd", "/usr/lib/systemd/system",
		"/usr/lib/sysusers.d", "/usr/lib/tmpfiles.d",
		"/usr/share", "/usr/share/doc", "/usr/share/man", "/usr/share/man/man1", "/usr/share/man/man8"}
	for _, name := range names {
		rpm := made(t, name, "rpm")
		owned := rpmFolders(t, rpm)
		for path := range strings.FieldsSeq(says(t, "rpm", "-qlp", rpm)) {
			folder := filepath.Dir(path)
			assert.T(t, owned[folder] || slices.Contains(system, folder), path)
		}
	}
}

// lintian finds only what is intended: the programs need no libraries, only root can read the
// secrets, and Debian's bug tracker does not know the package.
//
// The spelling check of binaries is slow, and reports neither errors nor warnings.
func TestLintian(t *testing.T) {
	testenv.NeedsTool(t, "lintian")
	args := []string{"--allow-root", "--fail-on", "error,warning", "--dont-check-part", "binaries/spelling",
		"--suppress-tags", "statically-linked-binary,non-standard-file-perm,initial-upload-closes-no-bugs"}
	for _, name := range names {
		args = append(args, made(t, name, "deb"))
	}
	says(t, "lintian", args...)
}
