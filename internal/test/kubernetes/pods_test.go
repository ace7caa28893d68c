package kubernetes_test

import (
	"context"
	"fmt"
	"maps"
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

// This file stands in for the kubelet. It runs the pods of the objects that the kube-apiserver has:
// each in a network namespace with an address of its own, with the files of its image, its volumes,
// its user and its environment. A name server has the names of the pods and the Services.

// images has the file in internal/release that builds each image.
var images = map[string]string{
	"doozer:latest":      "Containerfile",
	"doozer:latest-etcd": "etcd/Containerfile.node",
	"doozer-etcd:latest": "etcd/Containerfile",
}

// image is what a container gets from its image.
type image struct {
	programs, env []string
	entry         string
}

// readImage reads the file that builds an image.
func readImage(t *testing.T, name string) (i image) {
	assert.NotEqual(t, "", images[name], name)
	text := readFile(t, "../../release/"+images[name])
	for _, m := range regexp.MustCompile(`\$TARGETPLATFORM/(\S+)`).FindAllStringSubmatch(text, -1) {
		i.programs = append(i.programs, m[1])
	}
	i.env = strings.Fields(regexp.MustCompile(`(?m)^ENV (.*)$`).FindStringSubmatch(text)[1])
	i.entry = regexp.MustCompile(`(?m)^ENTRYPOINT \["(.*)"\]$`).FindStringSubmatch(text)[1]
	return i
}

// pods are the pods of a namespace, and their network.
type pods struct {
	*tools
	all     map[string]object // what the server had at the last call of load
	dir     string
	net     string // the network namespace with the bridge, the name server and the clients
	domain  string
	names   *testcluster.Process
	count   int             // the number of pods that were started, also those that have ended
	running map[string]*pod // by their names
}

// pod is one life of a pod with one container. The next one with its name has another address, and
// the same claim.
type pod struct {
	*testcluster.Process
	name, net, addr string
	owner           object // its StatefulSet or Deployment
	container       container
	image           image
	env             []string
}

// startNetwork starts a network without pods.
func startNetwork(k *tools) *pods {
	t := k.t
	testenv.NeedsTool(t, "ip", "dnsmasq", "curl", "unshare", "chroot", "etcdctl")
	if os.Getuid() != 0 {
		testenv.SkipWithout(t, "root")
	}
	c := &pods{
		tools:   k,
		dir:     t.TempDir(),
		net:     fmt.Sprint("dzk", os.Getpid(), "-", k.namespace),
		domain:  k.namespace + ".svc.cluster.local",
		running: make(map[string]*pod),
	}

	c.buildPrograms()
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
	resolver := "search " + c.domain + " svc.cluster.local cluster.local\nnameserver 10.244.0.1\noptions ndots:5\n"
	writeFile(t, c.dir+"/resolv.conf", resolver, 0o644)
	return c
}

// buildPrograms builds the programs of all images, where every user can run them.
func (c *pods) buildPrograms() {
	t := c.t
	programs := []string{"../../../cmd/doozerd", "../../../cmd/doozer", "../../../cmd/doozer-backup"}
	testenv.TrackSources(t, programs...)
	testenv.TrackSourcesIn(t, "../../../cmd/doozer-etcd", ".")
	t.Setenv("CGO_ENABLED", "0") // as in the images
	assert.Equal(t, nil, os.Chmod(filepath.Dir(c.dir), 0o755))
	assert.Equal(t, nil, os.Chmod(c.dir, 0o755))
	assert.Equal(t, nil, os.Mkdir(c.dir+"/bin", 0o755))
	assert.Equal(t, nil, testenv.BuildPrograms(c.dir+"/bin", programs...))
	assert.Equal(t, nil, testenv.BuildProgramsIn("../../../cmd/doozer-etcd", c.dir+"/bin", "."))
}

// load reads the objects from the server. Pods that begin later follow them.
func (c *pods) load() { c.all = c.objects() }

// secret returns a value of a Secret, which has to exist.
func (c *pods) secret(key secretKey) string {
	c.t.Helper()
	value, ok := c.all["Secret/"+key.Name].Data[key.Key]
	assert.T(c.t, ok, key)
	return string(value)
}

// secretFile writes a value of a Secret to a file, and returns its path.
func (c *pods) secretFile(key secretKey) string {
	c.t.Helper()
	path := filepath.Join(c.dir, key.Name+"-"+key.Key)
	writeFile(c.t, path, c.secret(key), 0o600)
	return path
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
		killContainer(p)
		if c.t.Failed() {
			c.t.Logf("%s logged:\n%s", name, p.Stderr.Tail())
		}
	})
	return p
}

// killContainer kills a process and its children, as the end of a container does.
func killContainer(p *testcluster.Process) {
	if !p.Alive() {
		return
	}
	p.Signal(syscall.SIGSTOP) // so it cannot wait for a child, whose id could then be used again
	for _, child := range testcluster.Children(p.Cmd.Process.Pid) {
		_ = syscall.Kill(child, syscall.SIGKILL) // it may have ended
	}
	p.Kill()
}

// writeHosts writes the names for the name server. A headless Service gives each of its pods a
// name. The name of another Service has the addresses of its pods, in place of a proxy's.
func (c *pods) writeHosts() {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(c.running)) {
		p := c.running[name]
		for _, o := range c.all {
			switch {
			case o.Kind != "Service" || o.selectedApp() != p.owner.Spec.Template.Metadata.Labels["app"]:
			case o.Spec.ClusterIP != "None":
				fmt.Fprintf(&text, "%s %s.%s\n", p.addr, o.Metadata.Name, c.domain)
			case o.Spec.PublishNotReadyAddresses && o.Metadata.Name == p.owner.Spec.ServiceName:
				fmt.Fprintf(&text, "%s %s.%s.%s\n", p.addr, name, o.Metadata.Name, c.domain)
			}
		}
	}

	writeFile(c.t, c.dir+"/hosts", text.String(), 0o644)
	if c.names != nil {
		c.names.Signal(syscall.SIGHUP) // it reads them again
	}
}

// makeRoot makes the files that a container sees: those of its image, those of Kubernetes, and the
// volumes. Its user can write only to volumes. If the pod lived before, only its claim stays.
func (c *pods) makeRoot(p *pod) {
	t, root := c.t, filepath.Join(c.dir, p.name)
	for _, dir := range []string{"/bin", "/etc", "/proc"} {
		assert.Equal(t, nil, os.MkdirAll(root+dir, 0o755))
	}
	for _, program := range p.image.programs {
		if err := os.Link(c.dir+"/bin/"+program, root+"/bin/"+program); !os.IsExist(err) {
			assert.Equal(t, nil, err)
		}
	}
	writeFile(t, root+"/etc/resolv.conf", readFile(t, c.dir+"/resolv.conf"), 0o644)
	own := p.name
	if service := p.owner.Spec.ServiceName; service != "" {
		own = p.name + "." + service + "." + c.domain + " " + own
	}
	writeFile(t, root+"/etc/hosts", "127.0.0.1 localhost\n"+p.addr+" "+own+"\n", 0o644)

	spec := p.owner.Spec.Template.Spec
	for _, mount := range p.container.VolumeMounts {
		dir := root + mount.MountPath
		if claims := p.owner.Spec.VolumeClaimTemplates; len(claims) == 0 || claims[0].Metadata.Name != mount.Name {
			assert.Equal(t, nil, os.RemoveAll(dir))
		}
		assert.Equal(t, nil, os.MkdirAll(dir, 0o755))
		assert.Equal(t, nil, os.Chown(dir, 0, spec.SecurityContext.FSGroup))
		assert.Equal(t, nil, os.Chmod(dir, 0o775|os.ModeSetgid))
		for _, volume := range spec.Volumes {
			for _, item := range volume.Secret.Items {
				if volume.Name == mount.Name {
					value := c.secret(secretKey{volume.Secret.SecretName, item.Key})
					writeFile(t, dir+"/"+item.Path, value, os.FileMode(volume.Secret.DefaultMode))
				}
			}
		}
	}
}

// environment returns the variables of a container: those of the image, then those of envFrom, and
// then its own.
func (c *pods) environment(p *pod) (env []string) {
	env = slices.Clone(p.image.env)
	for _, from := range p.container.EnvFrom {
		for key, value := range c.all["Secret/"+from.SecretRef.Name].Data {
			env = append(env, key+"="+string(value))
		}
	}
	for _, v := range p.container.Env {
		value := v.Value
		for _, earlier := range env {
			name, text, _ := strings.Cut(earlier, "=")
			value = strings.ReplaceAll(value, "$("+name+")", text)
		}
		if v.ValueFrom.FieldRef.FieldPath == "metadata.name" {
			value = p.name
		} else if v.ValueFrom.FieldRef.FieldPath == "metadata.namespace" {
			value = c.namespace
		} else if v.ValueFrom.SecretKeyRef != (secretKey{}) {
			value = c.secret(v.ValueFrom.SecretKeyRef)
		} else if ref := v.ValueFrom.ConfigMapKeyRef; ref.Name != "" {
			value = c.configValue(ref)
		}
		env = append(env, v.Name+"="+value)
	}
	return env
}

// inPod returns a command that runs in a pod, as by "kubectl exec".
func (c *pods) inPod(p *pod, args ...string) *exec.Cmd {
	root, ids := filepath.Join(c.dir, p.name), p.owner.Spec.Template.Spec.SecurityContext
	script := `hostname "$1"; mount --bind /proc "$2/proc"; shift 2; exec env -i "$@"`
	chroot, err := exec.LookPath("chroot")
	assert.Equal(c.t, nil, err)
	return exec.Command("ip", slices.Concat(
		[]string{"netns", "exec", p.net, "unshare", "--uts", "sh", "-ec", script, "sh", p.name, root}, p.env,
		[]string{chroot, fmt.Sprintf("--userspec=%d:%[1]d", ids.RunAsUser), fmt.Sprint("--groups=", ids.FSGroup), root},
		args)...)
}

// asClient returns a command with a program of this machine, which runs in the pods' network and
// uses their name server.
func (c *pods) asClient(args ...string) *exec.Cmd {
	script := `mount --bind "$1" /etc/resolv.conf; shift; exec "$@"`
	cmd := exec.Command("ip",
		append([]string{"netns", "exec", c.net, "sh", "-ec", script, "sh", c.dir + "/resolv.conf"}, args...)...)
	cmd.Env = []string{"PATH=" + c.dir + "/bin:" + os.Getenv("PATH")}
	return cmd
}

// begin starts a pod of a StatefulSet or a Deployment with a new address, which its name has from
// then on.
func (c *pods) begin(owner string, ordinal int) *pod {
	c.t.Helper()
	c.count++
	p := &pod{net: fmt.Sprint(c.net, "-", c.count), addr: fmt.Sprint("10.244.1.", c.count), owner: c.all[owner]}
	assert.T(c.t, ordinal < p.owner.Spec.Replicas && len(p.owner.Spec.Template.Spec.Containers) == 1, owner)
	p.name, p.container = fmt.Sprint(p.owner.Metadata.Name, "-", ordinal), p.owner.Spec.Template.Spec.Containers[0]
	p.image = readImage(c.t, p.container.Image)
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

	c.makeRoot(p)
	p.env, c.running[p.name] = c.environment(p), p
	c.writeHosts()
	p.Process = c.start(p.name, c.inPod(p, append([]string{p.image.entry}, p.container.Args...)...))
	return p
}

// beginAll starts all pods of a StatefulSet or a Deployment, and waits until they are ready.
func (c *pods) beginAll(owner string) (all []*pod) {
	c.t.Helper()
	assert.NotEqual(c.t, 0, c.all[owner].Spec.Replicas, owner)
	for i := range c.all[owner].Spec.Replicas {
		all = append(all, c.begin(owner, i))
	}
	c.ready(all...)
	return all
}

// remove deletes pods as "kubectl delete pod" does. Each has to end well within its grace period.
func (c *pods) remove(all ...*pod) {
	c.t.Helper()
	for _, p := range all {
		p.Signal(syscall.SIGTERM)
	}
	for _, p := range all {
		select {
		case <-p.Ended():
		case <-time.After(patience):
			c.t.Fatalf("%s does not end", p.name)
		}
		assert.Equal(c.t, 0, p.Cmd.ProcessState.ExitCode(), p.name)
	}
	c.lose(all...)
}

// lose ends pods as the loss of their machines does.
func (c *pods) lose(all ...*pod) {
	c.t.Helper()
	for _, p := range all {
		killContainer(p.Process)
		c.ip("netns del " + p.net)
		delete(c.running, p.name)
	}
	c.writeHosts()
}

// await waits until done returns true.
func (c *pods) await(p *testcluster.Process, condition string, done func() bool) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	assert.Equal(c.t, nil, p.Await(ctx, condition, done))
}

// output runs a command, and returns its output. An error quotes all that the command has printed.
func output(cmd *exec.Cmd) (string, error) {
	p, err := testcluster.Start(cmd.Path, cmd)
	if err != nil {
		return "", err
	}
	select {
	case <-p.Ended():
	case <-time.After(patience):
		killContainer(p)
	}
	if !cmd.ProcessState.Success() {
		err = fmt.Errorf("%q: %v\n%s%s", cmd.Args, cmd.ProcessState, p.Stdout, p.Stderr)
	}
	return p.Stdout.String(), err
}

// succeeds runs a command once, and returns its output.
func (c *pods) succeeds(cmd *exec.Cmd) string {
	c.t.Helper()
	out, err := output(cmd)
	assert.T(c.t, err == nil, err)
	return out
}

// probeCommand returns the command that asks a probe of a pod. Like the kubelet, it has no
// certificate and checks none.
func (c *pods) probeCommand(p *pod, probe probe) *exec.Cmd {
	get := probe.HTTPGet
	url := fmt.Sprintf("%s://%s:%d%s", get.Scheme, p.addr, p.container.port(get.Port), get.Path)
	return c.asClient("curl", "-sSfk", "-m", "60", url)
}

// passes asks a probe of a pod once.
func (c *pods) passes(p *pod, probe probe) bool { return c.probeCommand(p, probe).Run() == nil }

// awaitAlive waits until the liveness probe of a pod passes.
func (c *pods) awaitAlive(p *pod) {
	c.t.Helper()
	c.await(p.Process, "its pod is alive", func() bool { return c.passes(p, p.container.LivenessProbe) })
}

// livenessLimit is how long a node waits for its loop before it fails a liveness probe. A busy
// machine can use that up, and the kubelet forgives it too.
const livenessLimit = 800 * time.Millisecond

// ready waits until pods are ready. Once a pod is alive, its probe may fail only by that limit.
func (c *pods) ready(all ...*pod) {
	c.t.Helper()
	for _, p := range all {
		c.awaitAlive(p)
		c.await(p.Process, "its pod is ready", func() bool {
			began := time.Now()
			_, err := output(c.probeCommand(p, p.container.LivenessProbe))
			assert.T(c.t, err == nil || time.Since(began) >= livenessLimit, err)
			return err == nil && c.passes(p, p.container.ReadinessProbe)
		})
	}
}
