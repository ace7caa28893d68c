package kubernetes_test

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// Without Kubernetes, this file runs the pods of the manifest as it would: each in a network
// namespace with an address of its own, and each container with the files of the image, its user
// and its environment. A name server has the names of the pods.

// container has the fields of a container in the manifest that are used here.
type container struct {
	Name    string
	Command []string
	Env     []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	Ports          []port
	ReadinessProbe struct{ HTTPGet struct{ Path, Port string } }
	LivenessProbe  struct{ Exec struct{ Command []string } }
}

type port struct {
	Name          string
	ContainerPort int
}

const domain = "default.svc.cluster.local"

// pods are the pods of a StatefulSet, and their network.
type pods struct {
	t          *testing.T
	containers []container
	secrets    []string // as the command in doc/kubernetes.md creates them
	dir        string
	net        string // the namespace with the bridge, the name server and the clients
	names      *testcluster.Process
	count      int               // the number of pods that were started, also those that have ended
	addrs      map[string]string // by the names of the pods
}

// pod is one life of a pod. The next one with its name has another address, and the same volume.
type pod struct {
	name, net, addr string
	running         []*testcluster.Process // in the order of the containers
}

// startNetwork starts a network without pods.
func startNetwork(t *testing.T, containers []container) *pods {
	c := &pods{
		t:          t,
		containers: containers,
		dir:        t.TempDir(),
		net:        fmt.Sprint("dzk", os.Getpid()),
		addrs:      make(map[string]string),
		secrets:    []string{"DOOZER_RWSECRET=a-secret-for-writes", "DOOZER_ROSECRET=a-secret-for-reads"},
	}

	programs := []string{"../../cmd/doozerd", "../../cmd/doozer", "../../cmd/doozer-backup"}
	testenv.TrackSources(t, programs...)
	t.Setenv("CGO_ENABLED", "0") // as in the image
	assert.Equal(t, nil, os.Chmod(filepath.Dir(c.dir), 0o755))
	assert.Equal(t, nil, os.Chmod(c.dir, 0o755))
	assert.Equal(t, nil, os.Mkdir(c.dir+"/bin", 0o755))
	assert.Equal(t, nil, testenv.BuildPrograms(c.dir+"/bin", programs...))
	c.ip("netns add " + c.net)
	t.Cleanup(func() { c.ip("netns del " + c.net) })

	for _, command := range []string{
		"link add pods type bridge",
		"addr add 10.244.0.1/16 dev pods",
		"link set pods up",
		"link set lo up",
	} {
		c.ip("-n " + c.net + " " + command)
	}

	c.writeHosts()
	c.names = c.start("names",
		exec.Command("ip", "netns", "exec", c.net, "dnsmasq", "--keep-in-foreground", "--pid-file",
			"--conf-file=/dev/null",
			"--user=root", "--log-facility=-", "--no-resolv", "--no-hosts", "--local=/cluster.local/",
			"--addn-hosts="+c.dir+"/hosts"))

	// before that, SIGHUP would end it
	c.await(c.names, "it serves", func() bool { return strings.Contains(c.names.Stderr.String(), "started") })
	c.makeRoot("client", "")
	return c
}

func (c *pods) ip(args string) {
	c.t.Helper()
	out, err := exec.Command("ip", strings.Fields(args)...).CombinedOutput()
	assert.Equal(c.t, nil, err, args, string(out))
}

func (c *pods) start(name string, cmd *exec.Cmd) *testcluster.Process {
	c.t.Helper()
	p, err := testcluster.Start(name, cmd)
	assert.Equal(c.t, nil, err)
	c.t.Cleanup(func() {
		p.Kill()
		if c.t.Failed() {
			c.t.Logf("%s logged:\n%s", name, p.Stderr.Tail())
		}
	})
	return p
}

// writeHosts writes the names of all pods, for the name server.
func (c *pods) writeHosts() {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(c.addrs)) {
		fmt.Fprintf(&text, "%s %s.doozer.%s\n", c.addrs[name], name, domain)
	}
	assert.Equal(c.t, nil, os.WriteFile(c.dir+"/hosts", []byte(text.String()), 0o644))
	if c.names != nil {
		c.names.Signal(syscall.SIGHUP) // it reads them again
	}
}

// makeRoot makes the files that the containers of a pod see: those of the image, those of
// Kubernetes, and the volume. If the pod lived before, its volume stays as it is.
func (c *pods) makeRoot(name, hosts string) {
	root := filepath.Join(c.dir, name)
	for _, dir := range []string{"/bin", "/etc", "/proc", "/journal"} {
		assert.Equal(c.t, nil, os.MkdirAll(root+dir, 0o755))
	}
	assert.Equal(c.t, nil, os.Chown(root+"/journal", 65532, 65532))
	for _, program := range []string{"doozerd", "doozer", "doozer-backup"} {
		if err := os.Link(c.dir+"/bin/"+program, root+"/bin/"+program); !os.IsExist(err) {
			assert.Equal(c.t, nil, err)
		}
	}
	resolver := "search " + domain + " svc.cluster.local cluster.local\nnameserver 10.244.0.1\noptions ndots:5\n"
	assert.Equal(c.t, nil, os.WriteFile(root+"/etc/resolv.conf", []byte(resolver), 0o644))
	assert.Equal(c.t, nil, os.WriteFile(root+"/etc/hosts", []byte("127.0.0.1 localhost\n"+hosts), 0o644))
}

// command returns a command in the namespace and with the files of a pod, as the image's user.
func (c *pods) command(net, name string, env []string, args ...string) *exec.Cmd {
	root := filepath.Join(c.dir, name)
	script := `hostname "$1"; mount --bind /proc "$2/proc"; root=$2; shift 2; exec env -i "$@"`
	chroot, err := exec.LookPath("chroot")
	assert.Equal(c.t, nil, err)
	all := slices.Concat([]string{"netns", "exec", net, "unshare", "--uts", "sh", "-ec", script, "sh", name, root},
		env, []string{chroot, "--userspec=65532:65532", "--groups=65532", root}, args)
	return exec.Command("ip", all...)
}

// env returns the environment of a container: that of the image, the container's own, and the
// secrets.
func (c *pods) env(name string, of container) []string {
	env := imageEnv(c.t)
	values := make(map[string]string)
	for _, v := range of.Env {
		value := v.Value
		if v.ValueFrom.FieldRef.FieldPath == "metadata.name" {
			value = name
		}
		for other, text := range values {
			value = strings.ReplaceAll(value, "$("+other+")", text)
		}
		values[v.Name] = value
		env = append(env, v.Name+"="+value)
	}
	return append(env, c.secrets...)
}

// imageEnv returns the environment in the Containerfile.
func imageEnv(t *testing.T) []string {
	text, err := os.ReadFile("../../internal/release/Containerfile")
	assert.Equal(t, nil, err)
	line := regexp.MustCompile(`(?m)^ENV (.*)$`).FindSubmatch(text)
	assert.Equal(t, 2, len(line))
	return strings.Fields(string(line[1]))
}

// begin starts a pod with a new address, which its name has from then on.
func (c *pods) begin(name string) *pod {
	c.t.Helper()
	c.count++
	p := &pod{name: name, net: fmt.Sprint(c.net, "-", c.count), addr: fmt.Sprint("10.244.1.", c.count)}
	c.ip("netns add " + p.net)

	// an error means that remove has deleted it
	c.t.Cleanup(func() { _ = exec.Command("ip", "netns", "del", p.net).Run() })
	plug := fmt.Sprint("pod", c.count)
	for _, command := range []string{
		"-n " + c.net + " link add " + plug + " type veth peer name eth0 netns " + p.net,
		"-n " + c.net + " link set " + plug + " master pods up",
		"-n " + p.net + " addr add " + p.addr + "/16 dev eth0",
		"-n " + p.net + " link set eth0 up",
		"-n " + p.net + " link set lo up",
	} {
		c.ip(command)
	}

	c.makeRoot(name, p.addr+" "+name+".doozer."+domain+" "+name+"\n")
	c.addrs[name] = p.addr
	c.writeHosts()
	for _, of := range c.containers {
		command := of.Command
		if len(command) == 0 {
			command = []string{"doozerd"} // the image's
		}
		p.running = append(p.running, c.start(name+" "+of.Name, c.command(p.net, name, c.env(name, of), command...)))
	}
	return p
}

// remove deletes a pod as "kubectl delete pod" does: all containers get SIGTERM at the same time. A
// pod that is lost gets SIGKILL.
func (c *pods) remove(s syscall.Signal, all ...*pod) {
	c.t.Helper()
	for _, p := range all {
		for _, process := range p.running {
			process.Signal(s)
		}
	}

	for _, p := range all {
		for _, process := range p.running {
			select {
			case <-process.Ended():
			case <-time.After(90 * time.Second): // more than -drain
				c.t.Fatalf("%s does not end", process.Name)
			}
			assert.T(c.t, s == syscall.SIGKILL || process.Cmd.ProcessState.ExitCode() == 0, process.Name,
				process.Cmd.ProcessState)
		}
		c.ip("netns del " + p.net)
		delete(c.addrs, p.name)
	}
	c.writeHosts()
}

// await waits until done returns true. It fails long before Go ends the test, so that the
// processes' logs are printed.
func (c *pods) await(p *testcluster.Process, condition string, done func() bool) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	defer cancel()
	assert.Equal(c.t, nil, p.Await(ctx, condition, done))
}

// isReady asks the readiness probe of a pod.
func (c *pods) isReady(p *pod) bool {
	node := c.containers[0]
	probe := node.ReadinessProbe.HTTPGet
	i := slices.IndexFunc(node.Ports, func(p port) bool { return p.Name == probe.Port })
	url := fmt.Sprintf("http://%s:%d%s", p.addr, node.Ports[i].ContainerPort, probe.Path)
	out, _ := exec.Command("ip", "netns", "exec", c.net, "curl", "-s", "-m", "1", "-o", "/dev/null", "-w",
		"%{http_code}", url).Output()
	return string(out) == fmt.Sprint(http.StatusOK)
}

// isAlive asks the liveness probe of a pod. Kubernetes ends a pod after three failures in a row.
func (c *pods) isAlive(p *pod) bool {
	node := c.containers[0]
	for range 3 {
		if c.command(p.net, p.name, c.env(p.name, node), node.LivenessProbe.Exec.Command...).Run() == nil {
			return true
		}
	}
	return false
}

// ready waits until pods are ready. Once a pod is alive, it has to stay so.
func (c *pods) ready(all ...*pod) {
	c.t.Helper()
	for _, p := range all {
		c.await(p.running[0], "its pod is alive", func() bool { return c.isAlive(p) })
		c.await(p.running[0], "its pod is ready", func() bool {
			assert.T(c.t, c.isAlive(p), p.name)
			return c.isReady(p)
		})
	}
}

// inManual returns all texts in doc/kubernetes.md that match a regular expression, each with its
// groups.
func inManual(t *testing.T, expression string) [][]string {
	t.Helper()
	text, err := os.ReadFile("../kubernetes.md")
	assert.Equal(t, nil, err)
	found := regexp.MustCompile(expression).FindAllStringSubmatch(string(text), -1)
	assert.T(t, len(found) > 0, expression)
	return found
}

// doozer runs a command in a pod of a client, with the addresses in the manual, and returns its
// output.
func (c *pods) doozer(args ...string) string {
	c.t.Helper()
	uri := inManual(c.t, "`(DOOZER_URI=doozer-0[^`]*)`")[0][1]
	env := slices.Concat(imageEnv(c.t), c.secrets, []string{uri})
	cmd := c.command(c.net, "client", env, append([]string{"doozer"}, args...)...)
	cmd.Stdin = strings.NewReader("kept")
	out, err := cmd.CombinedOutput()
	assert.Equal(c.t, nil, err, args, string(out))
	return string(out)
}

// keeps checks that the cluster has so many members, and its data.
func (c *pods) keeps(members int) {
	c.t.Helper()
	assert.Equal(c.t, "kept", c.doozer("get", "-o", "raw", "/file"))
	c.await(c.names, fmt.Sprint("there are ", members, " members"), func() bool {
		// a busy node may take its slot after "doozer members add" has ended
		return strings.Count(c.doozer("find", "/ctl/node/*/writable"), "\n") == members
	})
}

// runPods starts the StatefulSet, replaces pods, adds some, and starts all again. All new pods have
// new addresses.
func runPods(t *testing.T, containers []container) {
	c := startNetwork(t, containers)
	first, second := c.begin("doozer-0"), c.begin("doozer-1")
	c.await(first.running[0], "it waits for the third", func() bool {
		return strings.Contains(first.running[0].Stderr.String(), "doozer-2.doozer:8046")
	})
	assert.T(t, c.isAlive(first) && !c.isReady(first))
	third := c.begin("doozer-2")
	c.ready(first, second, third)
	c.doozer("set", "/file", "0")
	c.keeps(3)

	c.remove(syscall.SIGTERM, second)
	second = c.begin("doozer-1")
	c.ready(second)
	c.keeps(3)
	c.remove(syscall.SIGKILL, third)
	third = c.begin("doozer-2")
	c.ready(third)
	c.keeps(3)

	fourth, fifth := c.begin("doozer-3"), c.begin("doozer-4")
	c.ready(fourth, fifth)
	c.keeps(3)
	for _, command := range inManual(t, `kubectl exec doozer-0 -c doozerd -- (.*)`) {
		run := func() ([]byte, error) {
			env := c.env(first.name, containers[0])
			return c.command(first.net, first.name, env, strings.Fields(command[1])...).CombinedOutput()
		}
		if command[1] == "doozer status" { // it gives each node 2 s, which a busy machine can exceed
			c.await(c.names, "the status is good", func() bool { _, err := run(); return err == nil })
			continue
		}
		out, err := run()
		assert.Equal(t, nil, err, string(out))
	}
	c.keeps(5)

	c.remove(syscall.SIGTERM, first, second, third, fourth, fifth)
	var again []*pod
	for i := range 5 {
		again = append(again, c.begin(fmt.Sprint("doozer-", i)))
	}
	c.ready(again...)
	c.keeps(5)
}
