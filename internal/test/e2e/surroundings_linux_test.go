package e2e

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

var sharedPrograms = flag.String("shared-programs", "", "run TestSharedCauses with the programs in this `directory`")

const (
	sharedHost = "nodes.test"    // the name of all nodes
	briefTime  = 5 * time.Second // for one request
)

// silentNameServer returns a loopback address that is different for each test process.
func silentNameServer() string {
	return fmt.Sprintf("127.53.%d.%d", os.Getpid()>>8&255, os.Getpid()&255)
}

// surroundings is a cluster with a backup, and all that their processes share: a mount namespace, an
// ordinary user, the pipe for their logs, and a service manager. While a test waits in await, that
// manager restarts each process that has exited, as the shipped units do.
type surroundings struct {
	t           *testing.T
	dir         string
	enter       []string // runs a command in the namespace, as root
	startPrefix []string // runs each new node

	cluster      *testcluster.Cluster
	backup       *testcluster.Process
	backupStarts int
	lastRestart  time.Time

	logReader, logWriter *os.File
	log                  *testcluster.Output

	notifySocket       *net.UnixConn
	notifications      sync.Map // has a key "PID MESSAGE" for each message
	hearsNotifications bool
}

func newSurroundings(t *testing.T) *surroundings {
	testenv.NeedsTool(t, "unshare", "nsenter", "setpriv", "prlimit")
	if exec.Command("unshare", "-m", "setpriv", "--reuid=65534", "true").Run() != nil {
		testenv.SkipWithout(t, "root")
	}
	dir, err := os.MkdirTemp("/var/tmp", "doozer-shared") // one cause hides /tmp
	assert.Equal(t, nil, err)
	s := &surroundings{t: t, dir: dir, log: new(testcluster.Output)}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(s.log.Tail())
		}
		poll.UntilNil(t, "the files are removed", func() error { return os.RemoveAll(dir) })
	})
	s.prepareNamespace()
	s.openLog()
	s.copyLog()
	s.logWriter, err = os.OpenFile(s.path("log"), os.O_WRONLY, 0)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { s.logWriter.Close() })
	s.openNotifySocket()
	s.copyNotifications()
	s.startCluster()
	return s
}

func (s *surroundings) path(name string) string { return filepath.Join(s.dir, name) }

func (s *surroundings) prepareNamespace() {
	holder, err := testcluster.Start("namespace", exec.Command("unshare", "-m", "sh", "-c", "echo ready; exec sleep 3600"))
	assert.Equal(s.t, nil, err)
	s.t.Cleanup(holder.Kill)
	assert.Equal(s.t, nil, holder.Await(timed(s.t), "it exists", func() bool { return holder.Stdout.String() != "" }))
	s.enter = []string{"nsenter", "-m", "-t", strconv.Itoa(holder.Cmd.Process.Pid)}

	s.shell(`mkdir bin; mkfifo log
		PATH=${1:+$1:}$PATH; cp "$(command -v doozerd)" "$(command -v doozer-backup)" bin
		echo 127.0.0.1 localhost $2 >hosts; mount --bind hosts /etc/hosts
		printf 'nameserver %s\noptions timeout:1 attempts:1\n' $3 >resolv.conf; mount --bind resolv.conf /etc/resolv.conf
		chown -R 65534 .`, *sharedPrograms, sharedHost, silentNameServer())
}

// shell runs a script in the namespace and in the cluster's directory, as root.
func (s *surroundings) shell(script string, args ...string) {
	s.t.Helper()
	line := slices.Concat(s.enter, []string{"sh", "-ec", `cd "$0"; ` + script, s.dir}, args)
	out, err := exec.Command(line[0], line[1:]...).CombinedOutput()
	assert.Equal(s.t, nil, err, script, string(out))
}

func (s *surroundings) startCluster() {
	host := testcluster.Host{IP: sharedHost, Enter: slices.Concat(s.enter,
		[]string{"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--pdeathsig=keep"})}
	var err error
	s.cluster, err = testcluster.StartCluster(timed(s.t), testcluster.Config{
		Dir: s.dir, Doozerd: s.path("bin/doozerd"), Rights: []string{"write /app/**"},
		Hosts: []testcluster.Host{host, host, host}, DialContext: dialSharedHost,
		Env: []string{"PATH=/usr/bin:/bin", "NOTIFY_SOCKET=" + s.path("notify"), "WATCHDOG_USEC=2000000"},
		Launch: func(name string, cmd *exec.Cmd) (*testcluster.Process, error) {
			cmd.Args = slices.Insert(cmd.Args, len(host.Enter), s.startPrefix...)
			return s.launch(name, cmd)
		},
	})
	assert.Equal(s.t, nil, err)
	s.t.Cleanup(s.cluster.Close)
	s.awaitRecovery()
}

func dialSharedHost(ctx context.Context, network, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, strings.Replace(addr, sharedHost, "127.0.0.1", 1))
}

func (s *surroundings) launch(name string, cmd *exec.Cmd) (*testcluster.Process, error) {
	cmd.Stderr = s.logWriter
	p, err := testcluster.Start(name, cmd)
	if err == nil {
		p.Stderr = s.log
	}
	return p, err
}

// restartProcesses starts the processes that do not run, at most once a second.
func (s *surroundings) restartProcesses() {
	if time.Since(s.lastRestart) < time.Second {
		return
	}
	s.lastRestart = time.Now()
	for i, m := range s.cluster.Machines {
		if !m.Alive() {
			assert.Equal(s.t, nil, s.cluster.Start(i))
		}
	}
	if s.backup == nil || !s.backup.Alive() {
		if s.backup != nil {
			s.t.Log("the backup has exited:", regexp.MustCompile(`(?m)^doozer-backup: .*`).FindAllString(s.log.String(), 3))
			assert.NotEqual(s.t, 64, s.backup.Cmd.ProcessState.ExitCode(), "its unit would not restart the backup")
		}
		var err error
		s.backup, err = s.launch("backup", s.cluster.Machines[0].Command(s.path("bin/doozer-backup"),
			"run", "-d", s.path("backup"), "-client-file", s.path("n0/client")))
		assert.Equal(s.t, nil, err)
		s.t.Cleanup(s.backup.Kill)
		s.backupStarts++
	}
}

func (s *surroundings) await(what string, holds func() bool) {
	s.t.Helper()
	poll.Limit(3*time.Minute).Until(s.t, what, func() bool { // a journal retries a snapshot after a minute
		s.restartProcesses()
		return holds()
	})
}

// awaitLog waits until the log matches a regular expression after an offset.
func (s *surroundings) awaitLog(offset int, pattern string) {
	s.t.Helper()
	s.await("the log has "+pattern, func() bool { return regexp.MustCompile(pattern).MatchString(s.log.String()[offset:]) })
}

// awaitRecovery waits until the cluster is well, and the manager knows that all services are ready.
func (s *surroundings) awaitRecovery() {
	s.t.Helper()
	s.await("the cluster is well", func() bool { return s.cluster.AwaitWell(s.briefly()) == nil })
	s.await("the backup is ready", func() bool { return s.hasSent(s.backup, "READY=1") })
	for _, m := range s.cluster.Machines {
		s.await("the nodes are ready", func() bool { return s.hasSent(m.Process, "READY=1") })
	}
}

// awaitNotifications waits until each node sends a message again.
func (s *surroundings) awaitNotifications(message string) {
	s.t.Helper()
	for _, m := range s.cluster.Machines {
		s.notifications.Delete(fmt.Sprint(m.Cmd.Process.Pid, " ", message))
		s.await("the nodes send "+message, func() bool { return s.hasSent(m.Process, message) })
	}
}

func (s *surroundings) hasSent(p *testcluster.Process, message string) bool {
	_, found := s.notifications.Load(fmt.Sprint(p.Cmd.Process.Pid, " ", message))
	return found
}

func (s *surroundings) briefly() context.Context {
	ctx, cancel := context.WithTimeout(s.t.Context(), briefTime)
	s.t.Cleanup(cancel)
	return ctx
}

func (s *surroundings) dial(login testcluster.Login, addr string) *client.Client {
	cfg := login.Config()
	cfg.Patient, cfg.DialContext = true, dialSharedHost
	c, err := cfg.Dial(timed(s.t), addr)
	assert.Equal(s.t, nil, err)
	s.t.Cleanup(func() { c.Close() })
	return c
}

// provokeLogLines makes each node read its settings, and refuse a connection at each port.
func (s *surroundings) provokeLogLines() {
	for _, m := range s.cluster.Machines {
		if conn, err := dialSharedHost(s.briefly(), "tcp", m.HTTP); err == nil {
			m.Signal(syscall.SIGHUP) // a node that listens has its handler for the signal
			conn.Close()
		}
		if conn, err := dialSharedHost(s.briefly(), "tcp", m.Addr); err == nil {
			fmt.Fprintln(conn, "this is no TLS")
			conn.Close()
		}
	}
}

func (s *surroundings) journalPIDs() (pids []int) {
	for _, m := range s.cluster.Machines {
		pids = append(pids, testcluster.Children(m.Cmd.Process.Pid)...)
	}
	return pids
}

func (s *surroundings) allPIDs() []int {
	pids := append(s.journalPIDs(), s.backup.Cmd.Process.Pid)
	for _, m := range s.cluster.Machines {
		pids = append(pids, m.Cmd.Process.Pid)
	}
	return pids
}

// openLog opens the pipe without reading it. O_RDWR keeps that from waiting for a writer.
func (s *surroundings) openLog() {
	reader, err := os.OpenFile(s.path("log"), os.O_RDWR, 0)
	assert.Equal(s.t, nil, err)
	s.t.Cleanup(func() { reader.Close() })
	s.logReader = reader
}

func (s *surroundings) copyLog() { go io.Copy(s.log, s.logReader) }

// openNotifySocket opens the manager's socket without reading it.
func (s *surroundings) openNotifySocket() {
	withSenders := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) {
			assert.Equal(s.t, nil, syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_PASSCRED, 1))
		})
	}}
	socket, err := withSenders.ListenPacket(s.t.Context(), "unixgram", s.path("notify"))
	assert.Equal(s.t, nil, err)
	s.t.Cleanup(func() { socket.Close() })
	assert.Equal(s.t, nil, os.Chmod(s.path("notify"), 0o666))
	s.notifySocket = socket.(*net.UnixConn)
}

func (s *surroundings) closeNotifySocket() {
	s.hearsNotifications = false
	s.notifySocket.Close()
	assert.Equal(s.t, nil, os.Remove(s.path("notify")))
}

func (s *surroundings) copyNotifications() {
	s.hearsNotifications = true
	socket, text, control := s.notifySocket, make([]byte, 4096), make([]byte, 64)
	go func() {
		for {
			n, controlBytes, _, _, err := socket.ReadMsgUnix(text, control)
			if err != nil {
				return
			}
			messages, _ := syscall.ParseSocketControlMessage(control[:controlBytes])
			for _, m := range messages {
				if sender, err := syscall.ParseUnixCredentials(&m); err == nil {
					s.notifications.Store(fmt.Sprint(sender.Pid, " ", string(text[:n])), true)
				}
			}
		}
	}()
}
