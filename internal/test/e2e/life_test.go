package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// life is a cluster with its operator, its backup, and a program that writes all the time.
type life struct {
	*testcluster.Cluster
	t       *testing.T
	dir     string
	old     string // the doozerd that starts; "": that of this release
	present []int  // the machines in use
	backup  *process

	app   *client.Client
	mu    sync.Mutex
	acked []string
}

// A cluster of the latest release with its own CA gets a cluster file, and keeps it through all
// changes. The power fails after each, and no acknowledged write is lost.
func TestLifeOfACluster(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.NeedsTool(t, "openssl", "curl")
	t.Parallel()
	l := &life{t: t, dir: t.TempDir(), old: released(t), present: []int{0, 1, 2}}
	l.setUpByHand()
	l.startWriter()
	for _, day := range []func(){l.adopt, l.refuseSetting, l.renameHosts, l.replaceMachines, l.loseFile, l.rotate} {
		day()
		l.cutPower()
		l.awaitStatus(`"state":"well"`)
	}
}

func (l *life) try(script string) (string, error) {
	cmd := exec.CommandContext(l.t.Context(), "sh", "-ec", "umask 077\n"+script)
	cmd.Dir = l.dir
	cmd.Env = append(os.Environ(), fmt.Sprintf("DOOZER_CLIENT_FILE=n%d/client", l.present[0]))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (l *life) run(format string, args ...any) string {
	l.t.Helper()
	script := fmt.Sprintf(format, args...)
	out, err := l.try(script)
	l.t.Logf("$ %s\n%s", script, out)
	assert.Equal(l.t, nil, err)
	return out
}

func (l *life) refuses(script string, says ...string) {
	l.t.Helper()
	out := l.run("! %s", script)
	for _, part := range says {
		require.Contains(l.t, out, part)
	}
}

// await repeats a command until it succeeds, for a state that the cluster reaches by itself.
func (l *life) await(script string) {
	l.t.Helper()
	for end := time.Now().Add(patience); ; pause(time.Second / 2) {
		out, err := l.try(script)
		if err == nil {
			return
		}
		assert.T(l.t, time.Now().Before(end), script, out)
	}
}

func (l *life) awaitStatus(pattern string) {
	l.t.Helper()
	l.await(fmt.Sprintf(`. n%d/secrets; curl -sS -m 60 --cacert n%[1]d/ca.pem -u :$DOOZER_RWSECRET https://%s/v1/health >health
		cat health; grep -q '%s' health`, l.present[0], l.Machines[l.present[0]].HTTP, pattern))
}

func (l *life) start(machines ...int) {
	l.t.Helper()
	assert.Equal(l.t, nil, l.Start(machines...))
	for _, i := range machines {
		_, err := l.Machines[i].AwaitNode(timed(l.t))
		assert.Equal(l.t, nil, err)
	}
}

func (l *life) restart(machines ...int) {
	l.t.Helper()
	for _, i := range machines {
		assert.Equal(l.t, nil, l.Stop(timed(l.t), i))
		l.start(i)
	}
}

func (l *life) joinAll() {
	l.t.Helper()
	for _, i := range l.present {
		l.run("doozerd join -dir n%d prod.cluster", i)
	}
	l.run("doozerd join -backup -dir backup - <prod.cluster")
}

func (l *life) restartBackup() {
	if l.backup != nil {
		l.backup.Kill()
	}
	l.backup = startProgram(l.t, "doozer-backup", nil, "the backup",
		"run", "-client-file", l.dir+"/backup/client", "-d", l.dir+"/backup/data", "-report", "/ctl/backup/b")
	l.await("doozer -t 10 wait-durable $(echo | doozer set /mark -1)")
}

func (l *life) setUpByHand() {
	var err error
	l.Cluster, err = testcluster.NewCluster(l.t.Context(), testcluster.Config{
		Dir: l.dir, Spares: 3, Security: testcluster.Open,
		Launch: func(name string, cmd *exec.Cmd) (*testcluster.Process, error) {
			if l.old != "" { // as systemd passes them on
				cmd.Path, cmd.Env = l.old, append(cmd.Env, strings.Fields(l.run("cat secrets"))...)
			}
			return testcluster.Start(name, cmd)
		},
	})
	assert.Equal(l.t, nil, err)
	l.t.Cleanup(func() {
		l.Close()
		for _, m := range l.Machines {
			if l.t.Failed() && m.Process != nil {
				l.t.Logf("%s:\n%s", m.Name, m.Stderr.Tail())
			}
		}
	})

	page, peers := readPage(l.t, "by-hand.md"), strings.Join(l.Addrs()[:3], ",")
	l.run("%s", regexp.MustCompile(`\(umask.*`).FindString(page.section(l.t, "Secrets")))
	l.run("%s", strings.Join(page.commands(l.t, "TLS")[:3], "\n"))
	for i, m := range l.Machines {
		l.run("rm n%d/doozerd.conf; cp 10.0.0.1/node.* n%[1]d", i)
		if i < 3 {
			l.run(`cp ca.pem secrets n%d; cd n%[1]d; printf '%%s\n' c=prod a=%s members=3 l=%s w=%s fill=0.5 \
				recover=$PWD/data tlsca=$PWD/ca.pem tlscert=$PWD/node.pem tlskey=$PWD/node.key >doozerd.conf`,
				i, peers, m.Addr, m.HTTP)
		}
	}
	l.start(l.present...)
	l.run("set -a; . ./secrets; unset DOOZER_CLIENT_FILE; doozer -a %s -tlsca ca.pem user add app write '/app/**' -save app.client", peers)
}

func (l *life) startWriter() {
	cfg, addr, err := client.Config{Patient: true}.WithFile(l.dir + "/app.client")
	assert.Equal(l.t, nil, err)
	l.app, err = cfg.Dial(timed(l.t), addr)
	assert.Equal(l.t, nil, err)
	var writing sync.WaitGroup
	writing.Go(func() {
		defer l.app.Close()
		for n := 0; wait.Sleep(l.t.Context(), 200*time.Millisecond); n++ {
			path := fmt.Sprint("/app/", n)
			if _, err := l.app.Set(l.t.Context(), path, client.Clobber, nil); err == nil {
				l.mu.Lock()
				l.acked = append(l.acked, path)
				l.mu.Unlock()
			}
		}
	})
	l.t.Cleanup(writing.Wait)
	l.awaitWrite()
}

// awaitWrite waits for one more acknowledged write, and returns all of them.
func (l *life) awaitWrite() []string {
	l.t.Helper()
	acked := func() []string {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.acked
	}
	for ctx, before := timed(l.t), len(acked()); len(acked()) == before; {
		assert.T(l.t, wait.Sleep(ctx, 50*time.Millisecond), "the writer is stuck:", context.Cause(ctx))
	}
	return acked()
}

func (l *life) cutPower() {
	l.t.Helper()
	l.awaitWrite()
	l.Kill(l.present...)
	l.start(l.present...)
	acked, found := l.awaitWrite(), make(map[string]bool)
	for f, err := range l.app.Walk(timed(l.t), "/app/*") {
		assert.Equal(l.t, nil, err)
		found[f.Path] = true
	}
	for _, path := range acked {
		assert.T(l.t, found[path], "lost:", path)
	}
	l.t.Logf("all %d acknowledged writes have survived a power cut", len(acked))
}

func (l *life) adopt() {
	l.run("doozerd cluster-file -dir n1; grep -x 'tls = own' prod.cluster")
	l.joinAll()
	l.old = ""
	l.restart(l.present...)
}

func (l *life) refuseSetting() {
	before := l.run("umask 077; cksum n?/doozerd.conf n?/secrets; { cat prod.cluster; echo dns = 127.0.0.1:0; } >bad.cluster")
	for _, i := range l.present {
		l.refuses(fmt.Sprintf("doozerd join -dir n%d bad.cluster", i), "-dns-open", "Nothing was changed")
	}
	assert.Equal(l.t, before, l.run("cksum n?/doozerd.conf n?/secrets"))

	// A new port can be taken back while the node still has the old one.
	l.run("umask 077; sed s/%s/%s/ prod.cluster >moved.cluster; doozerd join -dir n0 moved.cluster | grep listen:",
		l.Machines[0].Addr, l.Machines[3].Addr)
	l.run("doozerd join -dir n0 prod.cluster | grep listen:")
}

func (l *life) renameHosts() {
	assert.Equal(l.t, nil, l.Stop(timed(l.t), l.present...))
	l.run("sed -i.old '/^peers/s/127.0.0.1/localhost/g' prod.cluster")
	l.joinAll()
	l.start(l.present...)
	l.await("test $(doozer members | grep -c localhost:) = 3")
}

func (l *life) replaceMachines() {
	for i, m := range l.Machines[3:] {
		l.run("doozerd join -dir n%d -advertise %s -http %s prod.cluster", 3+i, m.Addr, m.HTTP)
	}
	l.start(3, 4, 5)
	for i, m := range l.Machines[3:] { // a spare needs a report of its journal first
		l.await("doozer members replace " + strings.Replace(l.Machines[i].Addr, "127.0.0.1", "localhost", 1) + " " + m.Addr)
	}
	l.run("doozer client-file refresh app.client")
	assert.Equal(l.t, nil, l.Stop(timed(l.t), l.present...))
	l.present = []int{3, 4, 5}
	l.run("rm -r n0 n1 n2")
	l.await("doozerd cluster-file -dir n3 prod.cluster; ! grep localhost prod.cluster")
	l.joinAll()
	require.Contains(l.t, l.run("grep ^urls n3/client"), l.Machines[5].HTTP)
}

func (l *life) loseFile() {
	l.run("umask 077; rm prod.cluster; doozerd cluster-file -dir n4 - >prod.cluster")
	for _, i := range l.present {
		l.run("doozerd join -exit-code -dir n%d prod.cluster", i)
	}

	// From the next start on, the nodes issue their certificates, so the rotation includes the CA.
	l.run("sed -i.old '/^tls = own/d' prod.cluster; cat ca.key >>prod.cluster")
	l.joinAll()
}

func (l *life) rotate() {
	section := readPage(l.t, "maintenance.md").section(l.t, "Rotate the secrets and the CA")
	steps := regexp.MustCompile(`doozerd rotate \w+ prod.cluster`).FindAllString(section, -1)
	assert.Equal(l.t, 3, len(steps))
	last := l.Machines[5].Addr
	l.restartBackup()
	l.run("cp n3/client root.client; cp app.client stale.client; %s; cp prod.cluster begun.cluster", steps[0])
	l.joinAll()
	l.restart(3, 4)
	require.Contains(l.t, l.run("doozerd join -dir n5 prod.cluster"), "A restart is needed.\nIt is running. Stop it,")
	assert.T(l.t, !strings.Contains(l.run("doozerd join -dir n3 prod.cluster"), "A restart is needed"))
	l.refuses(steps[1]+" -yes", "the node "+last+" runs with other secrets", "the backup /ctl/backup/b runs")
	l.cutPower()
	l.restartBackup()
	l.run("%s; cmp prod.cluster begun.cluster", steps[0])
	l.run("doozer client-file refresh app.client; doozer client-file refresh root.client")

	l.refuses(steps[1], "locks out")
	l.run("%s -yes", steps[1])
	l.joinAll()
	l.run("%s -yes", steps[2])
	l.joinAll()
	l.restart(3, 4)
	l.awaitStatus("a rotation is unfinished: " + last + " still accepts the old secrets")
	l.restart(5)

	require.Contains(l.t, l.run("%s", steps[2]), "no rotation is under way")
	l.refuses("doozerd join -dir n3 begun.cluster", "undo a rotation")
	l.refuses("doozer -client-file root.client rev", "permission denied")
	l.refuses("doozer -client-file stale.client rev", "unknown authority")
	l.run("doozer client-file refresh app.client; test $(grep -c BEGIN app.client) = 1")
	l.run("doozer -t 60 wait-durable $(echo | doozer set /mark -1)")
}
