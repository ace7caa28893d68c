package kubernetes_test

import (
	"cmp"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

const (
	nodes    = "StatefulSet/doozer"
	gateways = "Deployment/doozer-etcd"
)

// testPodsOfManifests follows a cluster that begins with the plain manifests. It gets TLS, a pod is
// lost, it grows, the chart takes it over, and it shrinks.
func testPodsOfManifests(k *tools) {
	t, c := k.t, startNetwork(k)
	k.kubectl("create", "secret", "generic", "doozer", "--from-literal=DOOZER_RWSECRET=a-secret-for-writes",
		"--from-literal=DOOZER_ROSECRET=a-secret-for-reads")
	k.kubectl("apply", "-f", "no-tls")
	c.load()
	all := []*pod{c.begin(nodes, 0), c.begin(nodes, 1)}
	c.await(all[0].Process, "it waits for the third", func() bool {
		return strings.Contains(all[0].Stderr.String(), "doozer-2.doozer:8046")
	})
	gateway := c.begin(gateways, 0)
	for _, p := range []*pod{all[0], gateway} {
		c.awaitAlive(p)
		assert.T(t, !c.passes(p, p.container.ReadinessProbe), p.name)
	}
	all = append(all, c.begin(nodes, 2))
	permit := c.inManual(`kubectl exec doozer-\$i -c doozerd -- (doozerd -may-bootstrap);`)[0][1]
	for _, p := range all {
		c.await(p.Process, "it waits for an operator", func() bool { return strings.Contains(p.Stderr.String(), permit) })
	}
	for _, p := range all {
		c.succeeds(c.inPod(p, strings.Fields(permit)...))
	}
	c.ready(all...)
	c.doozer("set", "/file", "-1")
	c.keeps(3)

	c.ready(gateway)
	const root = "--user=root:a-secret-for-writes"
	c.etcdctl("--endpoints=doozer-etcd:2379", root, "put", "/key", "kept")
	c.etcdctl("--endpoints=doozer-etcd:2379", root, "snapshot", "save", c.dir+"/keys.db") // the server needs /tmp

	c.createCertificate("doozer-tls", c.signNodes(securetest.New(t, "operator")))
	k.kubectl("apply", "--warnings-as-errors", "-f", "tls")
	c.load()
	c.remove(append(all, gateway)...)
	all, gateway = c.beginAll(nodes), c.begin(gateways, 0)
	c.ready(gateway)
	c.checkLogin()
	c.remove(gateway)
	c.lose(all[2])
	all[2] = c.begin(nodes, 2)
	c.ready(all[2])
	c.keeps(3)
	c.growAndShrink(all)
}

// growAndShrink adds two pods to a cluster of the plain manifests, lets the chart take it over, and
// removes those pods again.
func (c *pods) growAndShrink(all []*pod) {
	t, k := c.t, c.tools
	k.kubectl("scale", "statefulset", "doozer", "--replicas=5")
	c.load()
	all = append(all, c.begin(nodes, 3), c.begin(nodes, 4))
	c.ready(all[3:]...)
	c.keeps(3)
	for _, command := range slices.Repeat(c.inManual(`kubectl exec doozer-0 -c doozerd -- (doozer members add .*)`), 2) {
		c.succeeds(c.inPod(all[0], strings.Fields(command[1])...))
	}
	c.keeps(5)

	const values = " --set etcd.enabled=true,etcd.separate.enabled=true,prometheus.enabled=true"
	takeOver := c.inManual(`helm (install doozer) doc/kubernetes/(chart --take-ownership \S+)`)[0]
	k.helm(takeOver[1] + " " + takeOver[2] + values + ",replicaCount=5")
	c.load()
	assert.Equal(t, "a-secret-for-writes", c.secret(secretKey{"doozer", "DOOZER_RWSECRET"}))
	c.remove(all[1]) // a pod of the chart works together with those of the manifests
	all[1] = c.begin(nodes, 1)
	c.ready(all[1])
	c.keeps(5)
	gateway := c.begin(gateways, 0)
	c.ready(gateway)
	c.checkLogin()
	assert.T(t, strings.Contains(c.scrape("doozer-etcd", gateway), "doozer_etcd_calls_total"))

	for _, p := range all[3:] {
		id := regexp.MustCompile(`(\S+) +` + p.name + `\.doozer:`).FindStringSubmatch(c.doozer("members"))
		assert.T(t, id != nil, p.name)
		c.succeeds(c.inPod(all[0], "doozer", "members", "remove", id[1]))
	}
	k.kubectl("scale", "statefulset", "doozer", "--replicas=3")
	c.remove(all[3:]...)
	k.helm("upgrade doozer chart --reuse-values --set replicaCount=3")
	c.load()
	c.remove(all[2])
	c.ready(c.begin(nodes, 2))
	c.keeps(3)
}

// testPodsWithEtcd installs nodes that serve etcd's API, with the secrets and the certificate that
// the chart generates.
func testPodsWithEtcd(k *tools) {
	t, c := k.t, startNetwork(k)
	k.helm("install doozer chart --set etcd.enabled=true,prometheus.enabled=true")
	c.load()
	all := c.beginAll(nodes)
	c.awaitWell(all[0])
	for _, host := range []string{"doozer-ready", "doozer-ready." + c.domain} {
		c.succeeds(c.asClient("curl", "-sSf", "-m", "60", "--cacert", c.secretFile(secretKey{"doozer-tls", "ca.crt"}),
			"-u", ":"+c.secret(secretKey{"doozer", "DOOZER_ROSECRET"}), "https://"+host+":8080/v1/files/ctl/id"))
	}
	c.importKey(all[0])
	c.checkLogin()
	c.etcdctl(append(c.asRoot(), "put", "/other", "new")...)
	assert.T(t, strings.Contains(c.etcdctl(append(c.asRoot(), "member", "list")...), c.etcdURL()))

	// APISIX uses the JSON API.
	post := func(path, token, body string) string {
		return c.succeeds(c.asClient("curl", "-sSf", "-m", "60",
			"--cacert", c.secretFile(secretKey{"doozer-tls", "ca.crt"}),
			"-H", "Authorization: "+token, "-d", body, c.etcdURL()+path))
	}
	var login struct{ Token string }
	user := fmt.Sprintf(`{"name": "root", "password": %q}`, c.secret(secretKey{"doozer", "DOOZER_RWSECRET"}))
	assert.Equal(t, nil, json.Unmarshal([]byte(post("/v3/auth/authenticate", "", user)), &login))
	assert.T(t, strings.Contains(post("/v3/kv/range", login.Token, `{"key": "L2tleQ=="}`), `"a2VwdA=="`))

	c.await(all[1].Process, "its metrics have those of doozer-etcd", func() bool {
		return strings.Contains(c.scrape("doozer", all[1]), "doozer_etcd_watches")
	})
	c.remove(all[0])
	c.checkLogin()

	// A pod whose port does not work is not ready. So Kubernetes would replace no further one.
	k.helm("upgrade doozer chart --reuse-values --set etcd.flags={-mistyped}")
	c.load()
	broken := c.begin(nodes, 0)
	ofNode := broken.container.ReadinessProbe
	ofNode.HTTPGet.Path = "/readyz"
	c.await(broken.Process, "its node is ready", func() bool { return c.passes(broken, ofNode) })
	assert.T(t, !c.passes(broken, broken.container.ReadinessProbe))
	c.remove(broken)
	k.helm("rollback doozer")
	c.load()
	c.ready(c.begin(nodes, 0))
	c.checkLogin()
}

// importKey copies a key from an etcd, by the command in the manual.
func (c *pods) importKey(p *pod) {
	const url = "http://10.244.0.1:2379"
	etcd := c.start("etcd", c.asClient("etcd", "--data-dir="+c.dir+"/etcd", "--unsafe-no-fsync",
		"--listen-client-urls="+url, "--advertise-client-urls="+url))
	c.await(etcd, "it is healthy", func() bool {
		return c.asClient("curl", "-sf", "-m", "60", url+"/health").Run() == nil
	})
	c.etcdctl("--endpoints="+url, "put", "/key", "kept")
	command := c.inManual(`kubectl exec doozer-0 -c doozerd -- (doozer-etcd import .*)http://\S+(.*)`)[0]
	c.succeeds(c.inPod(p, strings.Fields(command[1]+url+command[2])...))
}

// testPodsWithClientCertificates installs five nodes with an operator's certificate, which has the
// names in the manual. A client's certificate replaces the login.
func testPodsWithClientCertificates(k *tools) {
	t, c := k.t, startNetwork(k)
	authority := securetest.New(t, "operator")
	client := authority.Client(t)
	c.createCertificate("nodes", c.signNodes(authority))
	c.createCertificate("reader", client)
	k.helm("install doozer chart --set replicaCount=5,tls.enabled=true,tls.existingSecret=nodes,tls.clients=true," +
		"etcd.enabled=true,etcd.certificates=true,prometheus.enabled=true,prometheus.clientSecret=reader")
	c.load()
	all := c.beginAll(nodes)
	c.awaitWell(all[0])
	assert.T(t, strings.Contains(c.scrape("doozer", all[4]), "\ndoozerd_members 5\n"))

	stranger := []string{"--endpoints=" + c.etcdURL(), "--cacert=" + client.CA}
	c.etcdctl(append(stranger, "--cert="+client.Cert, "--key="+client.Key, "put", "/key", "kept")...)
	out, err := c.asClient("curl", "-sSf", "-m", "60", "--cacert", client.CA, "-d", `{"key": "L2tleQ=="}`,
		c.etcdURL()+"/v3/kv/range").CombinedOutput()
	assert.NotEqual(t, nil, err, string(out))
}

// signNodes returns a certificate for five nodes, with the names in the manual.
func (c *pods) signNodes(authority *securetest.Authority) secure.Files {
	hosts := []string{"127.0.0.1", "doozer-etcd." + c.domain}
	for i := range 5 {
		hosts = append(hosts, fmt.Sprintf("doozer-%d.doozer", i))
	}
	return authority.Sign(c.t, 24*time.Hour, x509.ExtKeyUsageServerAuth, hosts...)
}

// createCertificate creates a Secret in cert-manager's format.
func (k *tools) createCertificate(name string, files secure.Files) {
	k.kubectl("create", "secret", "generic", name, "--from-file=ca.crt="+files.CA,
		"--from-file=tls.crt="+files.Cert, "--from-file=tls.key="+files.Key)
}

// inManual returns all texts in the pages about the chart that match a regular expression, each with
// its groups.
func (c *pods) inManual(expression string) [][]string {
	c.t.Helper()
	var found [][]string
	pattern := regexp.MustCompile(expression)
	for _, page := range []string{"kubernetes.md", "kubernetes-runbook.md", "moving.md"} {
		found = append(found, pattern.FindAllStringSubmatch(readFile(c.t, "../../../doc/"+page), -1)...)
	}
	assert.T(c.t, len(found) > 0, expression)
	return found
}

// doozer runs a command as a client, with the addresses in the manual, and returns its output.
func (c *pods) doozer(args ...string) string {
	c.t.Helper()
	env := []string{
		c.inManual("`(DOOZER_URI=doozer-0[^`]*)`")[0][1],
		"DOOZER_RWSECRET=" + c.secret(secretKey{"doozer", "DOOZER_RWSECRET"}),
	}
	if _, ok := c.all["Secret/doozer-tls"]; ok {
		env = append(env, "DOOZER_TLSCA="+c.secretFile(secretKey{"doozer-tls", "ca.crt"}))
	}
	cmd := c.asClient(append([]string{"doozer"}, args...)...)
	cmd.Env, cmd.Stdin = append(cmd.Env, env...), strings.NewReader("kept")
	return c.succeeds(cmd)
}

// awaitWell waits until "doozer status" succeeds in a pod of a new cluster.
func (c *pods) awaitWell(p *pod) {
	c.t.Helper()
	c.await(p.Process, "doozer status succeeds", func() bool { return c.inPod(p, "doozer", "status").Run() == nil })
}

// keeps checks that the cluster has so many members, and its data.
func (c *pods) keeps(members int) {
	c.t.Helper()
	assert.Equal(c.t, "kept", c.doozer("get", "-o", "raw", "/file"))
	c.await(c.names, fmt.Sprint("there are ", members, " members"), func() bool {
		// a busy node may take its slot after "doozer members add" has ended
		return strings.Count(c.doozer("members"), ".doozer:8046") == members
	})
}

// etcdctl runs a command as a client, and returns its output.
func (c *pods) etcdctl(args ...string) string {
	c.t.Helper()
	return c.succeeds(c.etcdctlCommand(args...))
}

// etcdctlCommand returns such a command. Its limits are flags: etcdctl begins to count before it
// reads its environment.
func (c *pods) etcdctlCommand(args ...string) *exec.Cmd {
	patient := []string{"etcdctl", "--dial-timeout=1m", "--command-timeout=1m", "--keepalive-timeout=1m"}
	return c.asClient(append(patient, args...)...)
}

func (c *pods) etcdURL() string { return "https://doozer-etcd." + c.domain + ":2379" }

// asStranger returns the flags of etcdctl for a release with the chart's certificate.
func (c *pods) asStranger() []string {
	return []string{"--endpoints=" + c.etcdURL(), "--cacert=" + c.secretFile(secretKey{"doozer-tls", "ca.crt"})}
}

// asRoot is asStranger with a login.
func (c *pods) asRoot() []string {
	return append(c.asStranger(), "--user=root:"+c.secret(secretKey{"doozer", "DOOZER_RWSECRET"}))
}

// checkLogin checks that programs can read etcd's key with a login, and not without.
func (c *pods) checkLogin() {
	c.t.Helper()
	assert.Equal(c.t, "/key\nkept\n", c.etcdctl(append(c.asRoot(), "get", "/key")...))
	out, err := output(c.etcdctlCommand(append(c.asStranger(), "get", "/key")...))
	assert.T(c.t, err != nil && strings.Contains(err.Error(), "user name is empty"), out, err)
}

// scrape returns the metrics of a pod, which it reads as a PodMonitor says.
func (c *pods) scrape(monitor string, p *pod) string {
	c.t.Helper()
	o := c.all["PodMonitor/"+monitor]
	assert.Equal(c.t, p.owner.Spec.Template.Metadata.Labels["app"], o.selectedApp())
	e := o.Spec.PodMetricsEndpoints[0]
	host, args := p.addr, []string{"curl", "-sSf", "-m", "60", "--connect-to", "::" + p.addr + ":"}
	if e.BasicAuth.Password.Name != "" {
		args = append(args, "-u", c.secret(e.BasicAuth.Username)+":"+c.secret(e.BasicAuth.Password))
	}
	if tls := e.TLSConfig; e.Scheme == "https" {
		host, args = tls.ServerName, append(args, "--cacert", c.secretFile(tls.CA.Secret))
	}
	if tls := e.TLSConfig; tls.KeySecret.Name != "" {
		args = append(args, "--cert", c.secretFile(tls.Cert.Secret), "--key", c.secretFile(tls.KeySecret))
	}
	url := fmt.Sprintf("%s://%s:%d/metrics", cmp.Or(e.Scheme, "http"), host, p.container.port(e.Port))
	return c.succeeds(c.asClient(append(args, url)...))
}
