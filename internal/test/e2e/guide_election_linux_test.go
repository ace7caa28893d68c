package e2e

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

const electionGuide = "guide-election.md"

// failoverLimit limits each wait. It has room for a lease and a lock-delay of a minute each.
const failoverLimit = 5 * time.Minute

// patientCheck wraps the pg_isready in $BIN. It waits for a server that is merely slow, or between
// two runs, and passes a failure on once the test has created the file "hangs".
const patientCheck = `#!/bin/sh
while :; do
	"$BIN/pg_isready" -t 1
	status=$?
	if [ $status -le 1 ] || [ -e hangs ]; then exit $status; fi
	sleep 1
done`

// TestElectionGuide runs two machines with the guide's commands. The primary is stopped, the next
// one hangs, and the third is cut off. A client on each machine tries to write all the time.
//
// A slow machine must cause no further failover. So each time limit is long, except where the test
// waits for it to pass.
func TestElectionGuide(t *testing.T) {
	testenv.SkipIfShort(t)
	bins, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if len(bins) == 0 {
		testenv.SkipWithout(t, "postgresql")
	}
	t.Parallel()
	dir, nowhere := t.TempDir(), freeAddr(t)
	c := startGuideCluster(t, electionGuide, dir, "-advertise", nowhere, "-peers", nowhere) // no way around the cables
	set(t, c, "/ctl/lease", client.Missing, "1m")
	user, err := clientfile.Read(dir + "/db.client")
	assert.Equal(t, nil, err)
	a, b := newDatabaseHost(t, "a", filepath.Dir(bins[0]), *user), newDatabaseHost(t, "b", filepath.Dir(bins[0]), *user)

	a.run(strings.Replace(guideBlock(t, electionGuide, "initdb"), "initdb", "initdb --no-sync", 1))
	a.run(`printf '%s\n' "unix_socket_directories = ''" fsync=off log_min_messages=log >>"$PGDATA/postgresql.conf"`)
	const patient = "-lease 1m -grace 1m"
	a.start(patient)
	a.awaitOutput(guideBlock(t, electionGuide, "psql"), " f\n")
	a.run(`psql -c 'create table rows (at numeric default extract(epoch from clock_timestamp()))'`)
	a.keepWriting()
	b.keepWriting()
	failOver := func(from, to *databaseHost, fault func()) {
		to.awaitOutput(`psql -c 'select status from pg_stat_wal_receiver'`, "streaming")
		to.awaitOutput(`doozer locks | awk '{print $1, "has", $3, "waiting"}'`, "/db/primary has 1 waiting")
		from.awaitWrite()
		fault()
		to.awaitWrite()
		from.candidate.status(t, failoverLimit)
	}

	b.start(patient)
	failOver(a, b, func() { a.candidate.Signal(syscall.SIGTERM) })
	kept := b.run(`psql -c 'select * from rows'`)
	for _, at := range a.writes() {
		assert.T(t, strings.Contains(kept, at), "a stop has lost the row", at)
	}

	a.start("") // with the cluster's lease, which can be shortened
	failOver(b, a, func() {
		assert.Equal(t, nil, signalByPidFile(b.dir+"/data/postmaster.pid", syscall.SIGSTOP))
		b.run("touch hangs")
	})
	b.candidate.logged(t, "the service is unhealthy")
	b.run("rm hangs")

	b.start(patient)
	failOver(a, b, func() {
		set(t, c, "/ctl/lease", client.Clobber, "6s")
		// The next renewal ends the long lease, to which the default -grace had been added.
		poll.Limit(failoverLimit).Until(t, "the long lease has ended", func() bool {
			for f, err := range c.Walk(t.Context(), "/ctl/link/ctl/sess/*") {
				if err != nil || strings.Contains(string(f.Value), "1m10s") {
					return false
				}
			}
			return true
		})
		a.cut.Store(true)
	})
	a.candidate.logged(t, "session lost")

	// The deposed primary does not start, even if the election is vacant.
	b.candidate.StopWithin(failoverLimit)
	a.cut.Store(false)
	b.awaitOutput("! doozer leader /db/primary", "has no leader")
	a.start(patient)
	a.candidate.logged(t, "has no leader")
	a.awaitOutput("! pg_ctl status", "no server running")

	var rows, terms []string
	for _, h := range []*databaseHost{a, b} {
		for _, at := range h.writes() {
			rows = append(rows, at+h.name)
		}
	}
	slices.Sort(rows)
	for _, row := range rows {
		terms = append(terms, row[len(row)-1:])
	}
	assert.Equal(t, []string{"a", "b", "a", "b"}, slices.Compact(terms))
	t.Logf("%d rows were acknowledged", len(rows))
}

// databaseHost is a machine of the guide. Its cable carries the election and the replication.
type databaseHost struct {
	cable
	t                 *testing.T
	name, dir         string
	env               []string
	candidate, writer *process
}

func newDatabaseHost(t *testing.T, name, bin string, user clientfile.File) *databaseHost {
	dir, err := os.MkdirTemp("", "postgres") // another user cannot enter t.TempDir
	assert.Equal(t, nil, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	assert.Equal(t, nil, os.Chmod(dir, 0o777))
	assert.Equal(t, nil, exec.Command("sh", "-c", `install "$(command -v doozer)" "$0"`, dir).Run())
	assert.Equal(t, nil, os.WriteFile(dir+"/pg_isready", []byte(patientCheck), 0o755))
	assert.Equal(t, nil, os.Chmod(dir+"/pg_isready", 0o755)) // whatever the umask is

	addr := freeAddr(t)
	host, port, err := net.SplitHostPort(addr)
	assert.Equal(t, nil, err)
	h := &databaseHost{t: t, name: name, dir: dir}
	h.env = []string{
		"PATH=" + dir + ":" + bin + ":/usr/bin:/bin", "HOME=" + dir, "PGDATA=" + dir + "/data", "PGDATABASE=postgres",
		"PGHOST=" + host, "PGPORT=" + port, "ADDRESS=" + h.to(t, addr), "DOOZER_CLIENT_FILE=" + dir + "/db.client",
		"BIN=" + bin, "PGCTLTIMEOUT=300",
	}
	user.Nodes = []string{h.to(t, user.Nodes[0])}
	h.run("umask 077; cat >db.client <<'END'\n" + user.Text() + "END")

	// That fails if no server is left.
	t.Cleanup(func() { _ = h.shell(context.Background(), "pg_ctl stop -m immediate").Run() })
	return h
}

// shell returns the command for a script. PostgreSQL refuses to run as root.
func (h *databaseHost) shell(ctx context.Context, script string) *exec.Cmd {
	args := []string{"sh", "-c", script}
	if os.Getuid() == 0 {
		const asPostgres = "setpriv --reuid postgres --regid postgres --clear-groups --pdeathsig keep"
		args = append(strings.Fields(asPostgres), args...)
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env = h.dir, h.env
	return cmd
}

func (h *databaseHost) run(script string) string {
	h.t.Helper()
	out, err := h.shell(h.t.Context(), script).CombinedOutput()
	assert.Equal(h.t, nil, err, script, string(out))
	return string(out)
}

// awaitOutput repeats a script until it succeeds, and prints a text.
func (h *databaseHost) awaitOutput(script, want string) {
	h.t.Helper()
	for end := time.Now().Add(failoverLimit); ; pause(time.Second / 2) {
		out, err := h.shell(timed(h.t), script).CombinedOutput()
		if err == nil && strings.Contains(string(out), want) {
			return
		}
		assert.T(h.t, time.Now().Before(end), script, err, string(out))
	}
}

// start runs the guide's script, with further flags for elect.
func (h *databaseHost) start(flags string) {
	script := strings.NewReplacer(
		"doozer elect", "doozer elect -check-timeout 5m "+flags,
		"pg_basebackup", "pg_basebackup --no-sync",
	).Replace(guideBlock(h.t, electionGuide, "doozer elect"))
	h.candidate = startCommand(h.t, h.name, h.shell(h.t.Context(), script))
}

// keepWriting starts a client that keeps its connection for as long as the server allows.
func (h *databaseHost) keepWriting() {
	cmd := h.shell(h.t.Context(), `while sleep 1; do
		while echo 'insert into rows default values returning at;'; do sleep 0.2; done | psql -qAt
	done 2>/dev/null`)
	h.writer = startCommand(h.t, "writer "+h.name, cmd)
}

// writes returns the times of the acknowledged rows.
func (h *databaseHost) writes() []string {
	return regexp.MustCompile(`\d+\.\d{6}`).FindAllString(h.writer.Stdout.String(), -1)
}

func (h *databaseHost) awaitWrite() {
	h.t.Helper()
	before := len(h.writes())
	ctx, cancel := context.WithTimeout(h.t.Context(), failoverLimit)
	defer cancel()
	wrote := func() bool { return len(h.writes()) > before+2 }
	assert.Equal(h.t, nil, h.candidate.Await(ctx, "it accepts writes", wrote))
}

// signalByPidFile sends a signal to the process in the first line of a file.
func signalByPidFile(file string, sig syscall.Signal) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	line, _, _ := strings.Cut(string(text), "\n")
	pid, err := strconv.Atoi(line)
	if err != nil {
		return err
	}
	return syscall.Kill(pid, sig)
}
