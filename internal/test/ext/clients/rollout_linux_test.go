package clients

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto"
)

const shopFile = "/prod/shop/app.json"

// Mirrors in all languages, template and exec follow one file on three nodes. Each listing and each exit status of
// -wait agrees with what these programs say they run.
func TestRollout(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	f := startShopFleet(t)
	f.expectConfirmed(f.put("good"), "good")
	f.expectListing("current", "good", nil)

	for _, step := range []func(){f.rejectAndUndo, f.freezeProgram, f.killNode, f.roll} {
		step()
	}
}

func (f *shopFleet) rejectAndUndo() {
	got := f.doozer("put", "-wait", shopFile, `{"greeting": 5}`)
	assert.Equal(f.t, exitRejected, got.status, got)
	require.Contains(f.t, got.stderr, "greeting has to be a string")
	for _, p := range f.programs {
		assert.T(f.t, p.isNamedIn(got.stderr), p.Name, got)
	}
	f.expectListing("rejected", "good", nil)

	require.Contains(f.t, f.doozer("status").stderr, "at risk: programs reject /prod/shop")
	assert.Equal(f.t, "yes: the nodes are well\n", f.doozer("status", "-wait").stdout)
	for i := range f.Machines {
		assert.Equal(f.t, nil, f.AwaitReady(f.t.Context(), i))
		poll.Until(f.t, "each node's banner has the rejection", func() bool {
			body, err := f.Get(f.t.Context(), i, "/v1/health")
			return err == nil && bytes.Contains(body, []byte(`"cause":"rejected"`))
		})
	}

	line := regexp.MustCompile(`to take this back: (.*)`).FindStringSubmatch(got.stderr)
	assert.T(f.t, line != nil, got)
	f.expectConfirmed(f.run("sh", "-c", line[1]), "good")
	f.expectListing("current", "good", nil)
	assert.T(f.t, !strings.Contains(f.doozer("status").stderr, "reject"))
}

func (f *shopFleet) freezeProgram() {
	frozen := f.programs[0]
	assert.Equal(f.t, nil, testcluster.Freeze(frozen.pid()))
	defer frozen.Signal(syscall.SIGCONT)
	got := f.put("thaw", "-t", "1")
	for got.status == exitLate || got.status == exitBehind && !strings.Contains(got.stderr, "only ") { // a stall
		got = f.put("thaw", "-t", "5")
	}
	assert.T(f.t, got.status == exitBehind && frozen.isNamedIn(got.stderr), got)
	for _, p := range f.programs {
		assert.T(f.t, p.isNamedIn(got.stderr) || p.greeting() == "thaw", p.Name, got)
	}
	f.expectListing("current", "thaw", frozen)

	frozen.Signal(syscall.SIGCONT)
	rev := strings.TrimSpace(got.stdout)
	f.expectConfirmed(f.doozer("watchers", "-wait", "-r", rev, "/prod/shop"), "thaw")
}

func (f *shopFleet) killNode() {
	admin := require.Value(f.Admin.Dial(f.t.Context()))(f.t)
	list := require.Value(admin.Watchers(f.t.Context(), &proto.WatchersQuery{Paths: []string{shopFile}}))(f.t)
	admin.Close()
	victim := slices.Index(f.Addrs(), list.Watchers[0].Node)
	f.Kill(victim)

	got := f.put("alone")
	assert.Equal(f.t, exitUnconfirmed, got.status, got)
	require.Contains(f.t, got.stderr, "the watchers of "+f.Addrs()[victim]+" are missing")
	missing := f.expectListing("current", "alone", nil).Missing
	assert.T(f.t, len(missing) == 1 && missing[0].Addr == f.Addrs()[victim], missing)

	assert.Equal(f.t, nil, errors.Join(f.Start(victim), f.AwaitWell(f.t.Context())))
	f.expectConfirmed(f.putWhenAllAreListed("together"), "together")
}

// roll makes changes while the nodes restart. A wait may then fail, and in a stall of the machine it can miss a
// program that has been without a node for seconds. But as many programs as it counts have to run the change.
func (f *shopFleet) roll() {
	rolled := make(chan error, 1)
	go func() { rolled <- f.Restart(f.t.Context()) }()
	defer func() { <-rolled }()
	for i := 0; len(rolled) == 0; i++ {
		greeting := fmt.Sprint("roll", i)
		got := f.put(greeting)
		if got.status == exitUnconfirmed {
			continue
		}
		running := slices.DeleteFunc(slices.Clone(f.programs), func(p *shopProgram) bool { return p.greeting() != greeting })
		counted := regexp.MustCompile(`(?m)^doozer: (\d) of \d mirrors runs? `).FindStringSubmatch(
			strings.Replace(got.stderr, "the only mirror", "1 of 1 mirrors", 1))
		assert.T(f.t, got.status == 0 && counted != nil && counted[1] <= fmt.Sprint(len(running)), len(running), got)
	}
	err := <-rolled
	close(rolled)
	assert.Equal(f.t, nil, err)
	f.expectConfirmed(f.putWhenAllAreListed("rolled"), "rolled")
	assert.Equal(f.t, 0, len(f.expectListing("current", "rolled", nil).Missing))
}

// shopFleet is a cluster with the programs that follow shopFile. They may only read it.
type shopFleet struct {
	*testcluster.Cluster
	t        *testing.T
	dir      string
	programs []*shopProgram
}

type shopProgram struct {
	*testcluster.Process
	t        *testing.T
	settings func() ([]byte, error) // asks for JSON with the greeting that the program uses now
}

func (p *shopProgram) pid() int { return p.Cmd.Process.Pid }

func (p *shopProgram) isNamedIn(text string) bool {
	return strings.Contains(text, fmt.Sprintf("[%d] ", p.pid()))
}

func (p *shopProgram) greeting() string {
	p.t.Helper()
	text, err := p.settings()
	assert.Equal(p.t, nil, err, p.Name, p.Stderr.Tail())
	return greetingIn(p.t, text)
}

func greetingIn(t *testing.T, text []byte) string {
	t.Helper()
	var settings struct{ Greeting string }
	assert.Equal(t, nil, json.Unmarshal(text, &settings), string(text))
	return settings.Greeting
}

// pythonShop is the service of the guide to configuration, without gunicorn.
const pythonShop = `
import http.server, json, sys
import doozer

def parse(view):
    settings = json.loads(view["/prod/shop/app.json"].text)
    if not isinstance(settings["greeting"], str):
        raise ValueError("greeting has to be a string")
    return settings

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(config.value).encode())

config = doozer.Client.from_file().mirror("/prod/shop/**", check=parse)
http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
`

func startShopFleet(t *testing.T) *shopFleet {
	const examples = webtest.Repository + "/doc/examples/reload/"
	usePython(t)
	testenv.TrackFile(t, examples+"service.mjs")
	goShop := buildProgram(t, webtest.Repository, "./doc/examples/reload/service") + "/service"
	f := &shopFleet{t: t, dir: webtest.BundleTypeScript(t)}
	f.Cluster = testcluster.ForTest(t, testcluster.Config{Rights: []string{"write /prod/shop/**"}})
	reader := require.Value(f.AddUser(t.Context(), "shop", "read /prod/shop/**"))(t)
	assert.Equal(t, nil, errors.Join(
		writePrivate(f.dir+"/service.mjs", webtest.ReadFile(t, examples+"service.mjs")),
		writePrivate(f.dir+"/app.tmpl", `{{getv "`+shopFile+`"}}`)))
	got := f.put("first")
	assert.Equal(t, exitUnconfirmed, got.status, got)
	require.Contains(t, got.stderr, "nobody follows "+shopFile)

	start := func(name string, args ...string) *shopProgram {
		p := &shopProgram{Process: require.Value(testcluster.Start(name, f.command(reader, args...)))(t), t: t}
		t.Cleanup(p.Stop)
		f.programs = append(f.programs, p)
		return p
	}
	var addrs [3]string
	for i := range addrs {
		addrs[i] = require.Value(testcluster.FreeAddr())(t)
	}
	port := func(addr string) string { _, port, _ := net.SplitHostPort(addr); return port }
	start("python", "python3", "-c", pythonShop, port(addrs[0])).settings = askShop(addrs[0])
	start("typescript", "node", "service.mjs", port(addrs[1])).settings = askShop(addrs[1])
	start("go", goShop, addrs[2]).settings = askShop(addrs[2])

	// The slow reload shows a confirmation that comes too early.
	const check = ` | grep -q ': "' || { echo greeting has to be a string >&2; exit 1; }`
	start("template", "doozer", "template", "-quiet-period", "0", "-check", `cat "$DOOZER_FILE"`+check,
		"-reload", "sleep 0.1; cp app.conf next.conf; mv next.conf loaded.conf", "app.tmpl", "app.conf",
	).settings = func() ([]byte, error) { return os.ReadFile(filepath.Join(f.dir, "loaded.conf")) }
	p := start("exec", "doozer", "exec", "-check", `echo "$APP_JSON"`+check, "/prod/shop", "sleep", "600")
	p.settings = func() ([]byte, error) { return variableOfChild(p.pid(), "APP_JSON") }

	for _, p := range f.programs {
		assert.Equal(t, nil, p.Await(t.Context(), "it runs", func() bool { _, err := p.settings(); return err == nil }))
	}
	f.expectListing("current", "first", nil)
	return f
}

func askShop(addr string) func() ([]byte, error) {
	browser := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	return func() ([]byte, error) {
		answer, err := browser.Get("http://" + addr)
		if err != nil {
			return nil, err
		}
		defer answer.Body.Close()
		return io.ReadAll(answer.Body)
	}
}

// variableOfChild returns a variable in the environment of a process's child.
func variableOfChild(pid int, name string) ([]byte, error) {
	for _, child := range testcluster.Children(pid) {
		environment, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", child)) // a child that has ended has none
		for pair := range bytes.SplitSeq(environment, []byte{0}) {
			if value, ok := bytes.CutPrefix(pair, []byte(name+"=")); ok {
				return value, nil
			}
		}
	}
	return nil, fmt.Errorf("no child of %d has %s", pid, name)
}

func (f *shopFleet) command(login testcluster.Login, args ...string) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	isOurs := func(pair string) bool { return strings.HasPrefix(pair, "DOOZER") }
	cmd.Dir, cmd.Env = f.dir, append(slices.DeleteFunc(os.Environ(), isOurs), login.Env()...)
	return cmd
}

// commandResult is how a command has ended.
type commandResult struct {
	status         int
	stdout, stderr string
}

// run runs a command as the user who may write the shop's files.
func (f *shopFleet) run(args ...string) commandResult {
	f.t.Helper()
	var stdout, stderr strings.Builder
	cmd := f.command(f.User, args...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	assert.T(f.t, cmd.ProcessState != nil, err)
	return commandResult{cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
}

func (f *shopFleet) doozer(args ...string) commandResult {
	return f.run(append([]string{"doozer"}, args...)...)
}

// put writes a valid greeting with -wait.
func (f *shopFleet) put(greeting string, flags ...string) commandResult {
	return f.doozer(append(flags, "put", "-wait", shopFile, fmt.Sprintf(`{"greeting": %q}`, greeting))...)
}

// putWhenAllAreListed is put after the programs have found their nodes.
func (f *shopFleet) putWhenAllAreListed(greeting string) commandResult {
	f.expectListing("current", greetingIn(f.t, []byte(f.doozer("get", "-o", "raw", shopFile).stdout)), nil)
	return f.put(greeting)
}

// expectConfirmed checks that a wait has succeeded for all programs, and that they already use a greeting.
func (f *shopFleet) expectConfirmed(got commandResult, greeting string) {
	f.t.Helper()
	assert.T(f.t, got.status == 0 && strings.Contains(got.stderr, "doozer: 5 of 5 mirrors run "), greeting, got)
	for _, p := range f.programs {
		assert.Equal(f.t, greeting, p.greeting(), p.Name, got)
	}
}

// shopListing is the output of "doozer watchers -each -o json".
type shopListing struct {
	Rows []struct {
		PID                  int
		User, State, Message string
		Rev                  int64
	}
	Missing []struct{ Addr string }
}

// expectListing waits until all programs are listed with a state, except for frozen, which may be nil and has to
// be behind. Whenever a program has that state, it uses the greeting, and so does its listed revision.
func (f *shopFleet) expectListing(state, greeting string, frozen *shopProgram) (list shopListing) {
	f.t.Helper()
	poll.UntilNil(f.t, "all programs are "+state, func() error {
		got := f.doozer("watchers", "-each", "-o", "json", shopFile)
		list = shopListing{}
		assert.T(f.t, got.status == 0 && json.Unmarshal([]byte(got.stdout), &list) == nil, got)
		settled := 0
		for _, row := range list.Rows {
			i := slices.IndexFunc(f.programs, func(p *shopProgram) bool { return p.pid() == row.PID })
			assert.T(f.t, i >= 0 && row.User == "shop", got)
			switch p := f.programs[i]; {
			case p == frozen:
				assert.Equal(f.t, "behind", row.State, got)
				settled++
			case row.State == state:
				then := f.doozer("get", "-o", "raw", "-r", fmt.Sprint(row.Rev), shopFile).stdout
				assert.Equal(f.t, []string{greeting, greeting}, []string{p.greeting(), greetingIn(f.t, []byte(then))}, p.Name, got)
				assert.Equal(f.t, state == "rejected", row.Message != "", got)
				assert.T(f.t, row.Message == "" || strings.Contains(row.Message, "greeting has to be a string"), got)
				settled++
			default:
				assert.Equal(f.t, "behind", row.State, got)
			}
		}
		return unless(settled == len(f.programs) && len(list.Rows) == settled, "%s", got.stdout)
	})
	return list
}
