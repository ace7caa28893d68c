package printed

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Setup is a group of a page's blocks that set something up: see SetupScripts. A second run of them has
// to succeed, and to change nothing.
type Setup struct {
	Page   string   // the path from doc
	Blocks []string // a text of each block; nil for all blocks that no earlier Setup of the page has
	Test   string   // the test that runs the blocks twice
	Once   string   // instead of Test: why a second run is not meant to change nothing

	// For InShell and InKubernetes, which take their commands from Script:
	Given   string   // commands that prepare the first run
	Replace []string // pairs of a text in the blocks and its replacement
}

// These tests run each Setup that names them.
const (
	InShell      = "TestSetupsRunTwice" // in internal/test/examples
	InKubernetes = "TestWithAPIServer"  // in internal/test/kubernetes
)

// Setups lists all blocks of the manual that set something up. internal/test/manual checks that.
func Setups() []Setup { return slices.Concat(shellSetups(), systemSetups(), singleRuns()) }

// shellSetups returns the setups that need neither systemd nor Kubernetes.
func shellSetups() []Setup {
	const (
		oneNode  = "doozerd init prod 10.0.0.1; doozerd join prod.cluster; start_nodes\n"
		snapshot = "doozer put /config/a 1; doozer-backup snapshot -o prod.snap\n"
		etcdPath = "echo '/etcd/.keys.**'; :" // stands in for "doozer-etcd path", which is in another module
	)
	all := []Setup{
		{Page: "production.md"},
		{Page: "try.md", Blocks: []string{"doozerd init"}},
		{Page: "examples/saved/transcript.txt"},
		{Page: "commands/doozerd.md", Replace: []string{" 10.0.0.2 10.0.0.3", ""}},
		{
			Page: "by-hand.md",
			Given: `mkdir -p etc/data; printf '%s\n' "data-dir = $PWD/etc/data" {listen,peers}=10.0.0.1:8046 http=10.0.0.1:8080 \
				members=1 bootstrap-once=true {secrets=$PWD/etc/secrets,tlsca=$PWD/etc/ca.pem} \
				{tlscert=$PWD/etc/node.pem,tlskey=$PWD/etc/node.key} >etc/doozerd.conf`,
			Replace: []string{
				"install -m", "mkdir -p copies; cp secrets ca.pem $IP/node.* copies; cd copies; install -m",
				"-g doozer ", "", "/etc/doozer", "~/etc", "systemctl enable --now --no-block doozerd", "start_nodes",
			},
		},
		{Page: "maintenance.md", Blocks: []string{"cluster-file"}, Given: oneNode + "rm prod.cluster"},
		{Page: "maintenance.md", Blocks: []string{"join -advertise", "members add"}, Given: oneNode},
		{
			Page: "durability.md", Blocks: []string{"durable false", "members add"},
			Given: oneNode, Replace: []string{"doozerd -listen", "# doozerd -listen"},
		},
		{Page: "dns.md", Given: "doozerd init test 127.0.0.1:804{6,7,8}\n" +
			"for n in 1 2 3; do doozerd join -dir node$n -advertise 127.0.0.1:804$((n+5)) test.cluster; done; start_nodes"},
		{Page: "maintenance.md", Blocks: []string{"client-file refresh"}, Given: "doozer user add deploy -save deploy.client"},
		{Page: "security.md", Blocks: []string{"user add", "user rule"}},
		{Page: "reference.md"},
		{Page: "etcd.md", Replace: []string{"doozer-etcd path", etcdPath}},
		{Page: "patroni.md", Blocks: []string{"user add"}, Replace: []string{"doozer-etcd path", etcdPath}},
		{
			Page: "guide-configuration.md", Blocks: []string{"user add", "mkdir config"},
			Given: "git init; git config user.name Ann; git config user.email ann@example.com",
		},
		{Page: "guide-deployment.md"},
		{Page: "guide-election.md"},
		{Page: "moving.md", Blocks: []string{"kv.json", "app.json", "dump.txt"}, Replace: []string{
			"consul kv export app/", `echo '[{"key": "app/port", "flags": 0, "value": "MQ=="}]'`,
			"consul kv export", `echo '[{"key": "a/b", "flags": 0, "value": "MQ=="}]'`,
			"bin/zkSnapShotToolkit.sh -d data/version-2/snapshot.14",
			`sed -n '/^-- dump.txt/,/^-- /{/^-- /!p}' "$REPOSITORY/cmd/doozer/testdata/importzookeeper.txtar"`,
			"import dump.txt", "import -dir-value value dump.txt",
		}},
		{Page: "undo.md", Given: snapshot, Replace: []string{"-d /var/lib/doozer-backup -at 2h", "-from prod.snap"}},
		{Page: "commands/doozer-backup.md", Given: snapshot},
		{
			Page: "commands/doozer.md", Blocks: []string{"doozer user", "doozer import", "client-file refresh"},
			Given:   "mkdir conf.d; echo 1 >conf.d/a; doozer user add web -save web.client",
			Replace: []string{"-unchanged-since 17", `-unchanged-since "$(doozer rev)"`},
		},
		{Page: "commands/doozer-etcd.md", Blocks: []string{"user add"}, Replace: []string{"doozer-etcd path", etcdPath}},
	}
	for i := range all {
		all[i].Test = InShell
	}
	return all
}

// systemSetups returns the setups that need systemd, Kubernetes, or a system to import from.
func systemSetups() []Setup {
	const kubernetes = "kubernetes.md"
	return []Setup{
		{Page: kubernetes, Test: InKubernetes, Blocks: []string{"image.repository", "web-doozer", "configmap doozer-ca", "backup.enabled"}},
		{
			Page: kubernetes, Test: InKubernetes, Blocks: []string{"from-file=web.client", "tls.crt=", "from-env-file"},
			Given: "touch node.pem node.key ca.pem; echo DOOZER_RWSECRET=a-secret-for-writes >secrets",
		},
		{
			Page: "kubernetes-runbook.md", Test: InKubernetes, Blocks: []string{"--replicas=5"},
			Given: "helm install doozer doc/kubernetes/chart",
		},
		// The steps of a rotation also have "doozerd roll", so their row has to come first.
		{Page: "maintenance.md", Blocks: []string{"doozerd rotate"}, Once: "Each run is meant to replace the secrets and the CA."},
		{Page: "maintenance.md", Test: "TestMaintenanceUnderSystemd", Blocks: []string{"doozerd roll", "ReadWritePaths"}},
		{Page: "upgrade.md", Test: "TestMaintenanceUnderSystemd", Blocks: []string{"doozerd roll"}},
		{Page: "moving.md", Test: "TestImportFromZooKeeper", Blocks: []string{"zookeeper://"}},
		{Page: "moving.md", Test: "TestPage", Blocks: []string{"doozer-etcd import"}},
		{Page: "commands/doozer-etcd.md", Test: "TestPage", Blocks: []string{"doozer-etcd import"}},
	}
}

// singleRuns returns the blocks that have a setup command, but do something else.
func singleRuns() []Setup {
	const (
		kubernetes = "kubernetes.md"
		runbook    = "kubernetes-runbook.md"
		repair     = "These steps repair a cluster, and each depends on the state that the step before has left."
		replaces   = "Each run is meant to replace the secrets or the certificate."
		permit     = "The permit is for one start, so each run grants a new one."
	)
	return []Setup{
		{Page: "recover.md", Once: repair},
		{Page: "durability.md", Blocks: []string{"'false now'", "durable true"}, Once: repair},
		{Page: runbook, Blocks: []string{"idle="}, Once: repair},
		{Page: "security.md", Blocks: []string{"join -ttl"}, Once: "Each run is meant to begin the membership's TTL again."},
		{Page: runbook, Blocks: []string{"delete secret doozer-tls"}, Once: replaces},
		{Page: kubernetes, Blocks: []string{"-may-bootstrap"}, Once: permit},
		{Page: "install.md", Blocks: []string{"-may-bootstrap"}, Once: permit},
		{
			Page: kubernetes, Blocks: []string{"image.tag=NEW", "--take-ownership"},
			Once: "These steps upgrade or adopt a cluster that is set up.",
		},
		{Page: runbook, Blocks: []string{"--replicas=3"}, Once: "These steps shrink a cluster that is set up."},
		{Page: "guide-configuration.md", Blocks: []string{"since=$("}, Once: "The script records the revision of each run."},
		{Page: "commands/doozer.md", Blocks: []string{"add /leader"}, Once: "The example shows that only the first caller wins."},
	}
}

// FindSetup returns the index in all of the first Setup that has a script of a page, or -1.
func FindSetup(all []Setup, page, script string) int {
	isIn := func(text string) bool { return strings.Contains(script, text) }
	return slices.IndexFunc(all, func(s Setup) bool {
		return s.Page == page && (s.Blocks == nil || slices.ContainsFunc(s.Blocks, isIn))
	})
}

// Scripts calls run for each Setup of a test, with the commands of its blocks in the order of the page.
// root is the path of the repository.
func Scripts(t *testing.T, root, test string, run func(s Setup, script string)) {
	t.Helper()
	all := Setups()
	for i, s := range all {
		if s.Test != test {
			continue
		}
		page, err := os.ReadFile(filepath.Join(root, "doc", s.Page))
		if err != nil {
			t.Fatal(err)
		}
		own := slices.DeleteFunc(SetupScripts(string(page)), func(script string) bool { return FindSetup(all, s.Page, script) != i })
		run(s, strings.NewReplacer(s.Replace...).Replace(strings.Join(own, "")))
	}
}
