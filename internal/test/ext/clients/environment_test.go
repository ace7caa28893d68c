package clients

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/platform"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/text/variables"
)

// environmentCase is a case of client/testdata/environment.json, which explains the fields.
type environmentCase struct {
	About, Parent, Env, User, Error, Gateway string
	Released, Platforms                      bool
}

// twoClusters are the clusters, users and client files of client/testdata/environment.json.
type twoClusters struct {
	dir    string                    // the working and home directory of the programs
	values map[string]string         // the values of the table's placeholders, such as $staging
	admins map[string]*client.Client // by the name of a user: a client of that user's cluster
}

func startTwoClusters(t *testing.T) *twoClusters {
	t.Helper()
	c := &twoClusters{t.TempDir(), make(map[string]string), make(map[string]*client.Client)}
	for cluster, users := range map[string][]string{"production": {"ann", "bob"}, "staging": {"cid"}} {
		secret := rand.Text()
		node := webtest.StartLoneNode(t, "DOOZER_RWSECRET="+secret)
		url := strings.TrimSuffix(node.Web, "/")
		c.values[cluster], c.values[cluster+"URL"] = node.Addr, url
		admin, err := client.Config{Secret: secret}.Dial(t.Context(), node.Addr)
		assert.Equal(t, nil, err)
		t.Cleanup(func() { admin.Close() })

		for _, user := range users {
			password := rand.Text()
			hashed, err := rights.NewSecret("1", password)
			assert.Equal(t, nil, err)
			_, err = admin.Set(t.Context(), rights.FilePath(user), client.Missing, fmt.Appendf(nil, "%v\nadmin\n", hashed))
			assert.Equal(t, nil, err)
			c.values[user], c.admins[user] = user+":"+password, admin
			f := clientfile.File{Nodes: []string{node.Addr}, URLs: []string{url}, Secret: c.values[user]}
			assert.Equal(t, nil, os.WriteFile(filepath.Join(c.dir, user+".client"), []byte(f.Text()), 0o600))
		}
	}
	c.values["home"] = c.dir
	assert.Equal(t, nil, os.Link(filepath.Join(c.dir, "ann.client"), filepath.Join(c.dir, ".doozer-client")))
	return c
}

// command returns the command that runs a program as a case says.
func (c *twoClusters) command(of environmentCase, program ...string) *exec.Cmd {
	words := func(text string) []string {
		return strings.Fields(os.Expand(text, func(name string) string { return c.values[name] }))
	}
	args := slices.Concat(words(of.Env), program)
	if of.Parent != "" {
		args = slices.Concat(words(of.Parent), []string{"lock", "/locks/" + rand.Text(), "env"}, args)
	}
	cmd := exec.Command("env", args...)
	cmd.Dir = c.dir
	cmd.Env = slices.DeleteFunc(os.Environ(), func(pair string) bool { return strings.HasPrefix(pair, "DOOZER") })
	cmd.Env = append(cmd.Env, "HOME="+c.dir)
	return cmd
}

// checkWriter checks a program that writes at the path that replaces the argument "PATH".
func (c *twoClusters) checkWriter(t *testing.T, of environmentCase, program ...string) {
	t.Helper()
	path := "/written/" + rand.Text()
	program = slices.Clone(program)
	for i, arg := range program {
		if arg == "PATH" {
			program[i] = path
		}
	}
	out, err := c.command(of, program...).CombinedOutput()
	assert.T(t, (err != nil) == (of.Error != "") && strings.Contains(string(out), of.Error), of.About, err, string(out))

	user := ""
	for _, admin := range []*client.Client{c.admins["ann"], c.admins["cid"]} {
		for f, err := range admin.Walk(t.Context(), path+"**") {
			assert.Equal(t, nil, err)
			_, author := f.Origin()
			user, _, _ = strings.Cut(author, "@")
		}
	}
	assert.Equal(t, of.User, user, of.About)
}

// checkGateway checks which cluster a separate doozer-etcd serves.
func (c *twoClusters) checkGateway(t *testing.T, of environmentCase, program string) {
	t.Helper()
	cmd := c.command(of, program, "-l", "127.0.0.1:0")
	p, err := testcluster.Start("doozer-etcd", cmd)
	assert.Equal(t, nil, err)
	defer p.Stop()

	want := of.Error + of.Gateway
	if want == "" {
		want = "cluster=" + c.admins[of.User].Addr()
	}
	_ = p.Await(t.Context(), "it serves", func() bool { // a gateway that refuses to start ends the wait
		return strings.Contains(p.Stderr.String(), "doozer-etcd serves")
	})
	assert.T(t, strings.Contains(p.Stderr.String(), want), of.About, want, p.Stderr.String())
	assert.Equal(t, of.Error+of.Gateway == "", strings.Contains(p.Stderr.String(), "doozer-etcd serves"), of.About)
}

// readCases returns the cases of the table, with those for each platform. One more case has all the
// variables that doozer sets, since each library has its own list of them.
func readCases(t *testing.T) []environmentCase {
	var table struct{ Cases []environmentCase }
	assert.Equal(t, nil, json.Unmarshal([]byte(webtest.ReadFile(t, ruleTable(t, "environment"))), &table))
	cases := table.Cases
	for _, of := range table.Cases {
		for _, p := range platform.All() {
			if in := of; of.Platforms {
				in.About, in.Env = p.Name+": "+of.About, strings.Join(p.Variables, " ")+" "+of.Env
				cases = append(cases, in)
			}
		}
	}
	set := strings.Join(variables.ForCommands(), "=ann.client ") + "=ann.client"
	return append(cases, environmentCase{About: "The variables for commands are known.", Env: set, User: "ann", Gateway: "-a"})
}

// All programs and libraries choose the same cluster and user, alone and as a command of doozer.
func TestOneRuleChoosesCluster(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	cases := readCases(t)
	c, python := startTwoClusters(t), absolute(t, pythonTests+"chosen_cluster.py")
	checkAll := func(t *testing.T, program ...string) {
		t.Helper()
		for _, of := range cases {
			c.checkWriter(t, of, program...)
		}
	}

	t.Run("doozer", func(t *testing.T) { checkAll(t, "doozer", "put", "PATH", "written") })
	t.Run("doozer-backup", func(t *testing.T) {
		_, err := c.admins["ann"].Set(t.Context(), "/a", client.Missing, []byte("written"))
		assert.Equal(t, nil, err)
		out, err := c.command(environmentCase{}, "doozer-backup", "snapshot", "-o", "a.snap").CombinedOutput()
		assert.Equal(t, nil, err, string(out))
		checkAll(t, "doozer-backup", "import", "-from", "a.snap", "-glob", "/a", "-to", "PATH")
	})
	t.Run("doozer-etcd", func(t *testing.T) {
		program := buildProgram(t, webtest.Repository+"/cmd/doozer-etcd", ".") + "/doozer-etcd"
		for _, of := range cases {
			c.checkGateway(t, of, program)
		}
	})
	t.Run("go", func(t *testing.T) {
		checkAll(t, buildProgram(t, ".", "./testdata/chosencluster")+"/chosencluster", "PATH")
	})
	t.Run("python", func(t *testing.T) {
		usePython(t)
		checkAll(t, "python3", python, "PATH")
	})
	t.Run("typescript", func(t *testing.T) {
		checkAll(t, "node", webtest.BundleTypeScript(t, "tests/chosen_cluster.mjs")+"/chosen_cluster.mjs", "PATH")
	})
	t.Run("released python", func(t *testing.T) {
		usePython(t)
		testenv.NeedsRelease(t, testenv.LatestRelease)
		source, err := testenv.ReleaseSource(testenv.LatestRelease)
		assert.Equal(t, nil, err)
		for _, of := range cases {
			if of.Released {
				c.checkWriter(t, of, "PYTHONPATH="+source+"/client/python/src", "python3", python, "PATH")
			}
		}
	})
}
