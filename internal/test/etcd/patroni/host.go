// Package patroni tests doozer-etcd with Patroni, which keeps a PostgreSQL cluster available.
// Patroni elects the primary by keys and leases of etcd. The test runs the settings of
// doc/patroni.md. It kills and pauses hosts and Doozer's nodes while clients write.
package patroni

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// host is a Patroni with its PostgreSQL server.
type host struct {
	name    string
	dir     string
	sql     string // the address of PostgreSQL
	rest    string // the address of Patroni's HTTP API
	owner   *user.User
	patroni *testcluster.Process
}

// newHost prepares a host with its data below dir. The caller writes its settings file.
// PostgreSQL does not run as root, so the owner of its files is the user postgres then.
func newHost(dir, name string) (*host, error) {
	h := &host{name: name, dir: filepath.Join(dir, name)}
	addrs, err := testcluster.FreeAddrs("127.0.0.1", "127.0.0.2")
	if err != nil {
		return nil, err
	}

	h.sql, h.rest = addrs[0], addrs[1]
	if h.owner, err = user.Current(); err == nil && h.owner.Uid == "0" {
		h.owner, err = user.Lookup("postgres")
	}
	if err != nil {
		return nil, err
	}

	uid, uidErr := strconv.Atoi(h.owner.Uid)
	gid, gidErr := strconv.Atoi(h.owner.Gid)
	return h, errors.Join(uidErr, gidErr, os.Mkdir(h.dir, 0o700), os.Chown(h.dir, uid, gid))
}

func (h *host) settingsFile() string { return filepath.Join(h.dir, "patroni.yml") }

func (h *host) url() string {
	return "postgres://postgres:ADMIN_PASSWORD@" + h.sql + "/postgres?sslmode=disable"
}

// start starts Patroni, which starts PostgreSQL.
func (h *host) start() (err error) {
	cmd := exec.Command("setpriv", "--reuid", h.owner.Uid, "--regid", h.owner.Gid, "--clear-groups",
		"--pdeathsig", "KILL", "patroni", h.settingsFile())
	cmd.Dir, cmd.Env = h.dir, []string{"HOME=" + h.dir, "PATH=" + os.Getenv("PATH")}
	h.patroni, err = testcluster.Start(h.name, cmd)
	return err
}

// signal sends a signal to Patroni and to all processes of PostgreSQL.
func (h *host) signal(s syscall.Signal) {
	h.patroni.Signal(s)
	text, _ := os.ReadFile(filepath.Join(h.dir, "data", "postmaster.pid"))
	line, _, _ := strings.Cut(string(text), "\n")
	postmaster, err := strconv.Atoi(line)
	if err != nil {
		return // PostgreSQL does not run
	}

	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", postmaster))
	_ = syscall.Kill(postmaster, s)
	for _, child := range strings.Fields(string(children)) {
		if pid, err := strconv.Atoi(child); err == nil {
			_ = syscall.Kill(pid, s)
		}
	}
}

// kill ends all processes at once, as a power cut does.
func (h *host) kill() {
	h.signal(syscall.SIGKILL)
	h.patroni.Kill()
}

// state is what Patroni says about its server.
type state struct {
	State string `json:"state"`
	Role  string `json:"role"`
	Sync  bool   `json:"sync_standby"`
}

// state returns the zero value if Patroni does not answer.
func (h *host) state(ctx context.Context) (s state) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+h.rest+"/patroni", http.NoBody)
	if err != nil {
		return state{}
	}

	resp, err := http.DefaultClient.Do(q)
	if err != nil {
		return state{}
	}
	defer resp.Body.Close()

	if json.NewDecoder(resp.Body).Decode(&s) != nil {
		return state{}
	}
	return s
}

func (s state) isPrimary() bool {
	return s.State == "running" && (s.Role == "master" || s.Role == "primary")
}

func (s state) isReplica() bool { return s.State == "running" && s.Role == "replica" }
