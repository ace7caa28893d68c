package e2e

import (
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto"
)

// sharedCause is a fault of something on which all nodes depend.
type sharedCause struct {
	name  string
	begin func(*surroundings) (end func())

	// warning is what running nodes log about the cause, if they notice it.
	warning string
	// refusal is what the nodes log if the cause keeps them from serving after a start.
	refusal string
	// mayStop is set if running nodes can stop serving, too. They must then log the refusal.
	mayStop bool
	// mayEnd is set if running nodes can even exit.
	mayEnd bool
	// inCI is set for the causes for which CI has time.
	inCI bool
}

// sharedCauses lists the causes that a test can give to real processes. These have other tests:
//
//	wall clocks that jump      TestWallClocksDoNotMatter, TestRevAtAfterAllClocksWereSetBack
//	certificates that expire   TestStatusNamesExpiredCertificate, TestSelfIssuedCertificateIsRenewed
//	disks that hang            TestLargeWritesWithStalledJournals, TestNotDurableInTime
//	a pause of all machines    TestWritesContinueAfterStalls
//	the network                TestNoMajorityExpiresNobody
//	the memory limit           TestMaintenanceWithLittleMemory, TestKubelet/memory, TestOutagesKeepTreeLimit
//	the power                  TestPowerCutWithSecret
//	the real journald          TestMaintenanceUnderSystemd
func sharedCauses() []sharedCause {
	return []sharedCause{
		{name: "log closed", begin: closeLog, inCI: true},
		{name: "log blocked", begin: delayLog(time.Hour), inCI: true},
		{name: "log slow", begin: delayLog(3 * time.Second)},
		{name: "DNS silent", begin: silenceDNS, refusal: "lookup " + sharedHost},
		{name: "no descriptors", begin: limit("nofile", 5), refusal: "too many open files", mayStop: true, inCI: true},
		{name: "no threads or processes", begin: limit("nproc", 1), refusal: "create new OS thread|pthread_create",
			mayStop: true, mayEnd: true},
		{name: "tmp unusable", begin: script("mount -t tmpfs -o ro,mode=0 none /tmp", "umount /tmp")},
		{name: "proc missing", begin: script("mount -t tmpfs none /proc", "umount /proc"), inCI: true},
		{name: "notify socket missing", begin: removeNotifySocket, warning: "cannot notify", inCI: true},
		{name: "notify socket blocked", begin: blockNotifySocket, warning: "cannot notify"},
		{name: "doozerd deleted", begin: deleteNodeProgram, refusal: "No such file"},
		{name: "doozer-backup deleted", begin: damage("bin/doozer-backup", `rm $f`), refusal: "needs the program"},
		{name: "programs replaced", begin: damage("bin/doozerd bin/doozer-backup", `rm $f; cp $f.good $f`)},
		{name: "doozer-backup half written", begin: damage("bin/doozer-backup", `rm $f; head -c 40 $f.good >$f; chmod 755 $f`),
			refusal: "exec format error"},
		{name: "settings unreadable", begin: damage("n?/doozerd.conf", `chmod 0 $f`),
			warning: "keeping the previous ones", refusal: "doozerd.conf: permission denied"},
		{name: "settings half written", begin: damage("n?/doozerd.conf", `sed -i '/^peers/{s/rs.*//;q}' $f`),
			warning: "keeping the previous ones", refusal: "doozerd.conf"},
		{name: "secrets unreadable", begin: damage("n?/secrets", `chmod 0 $f`), refusal: "secrets: permission denied"},
		{name: "secrets half written", begin: damage("n?/secrets", `printf DOOZER_RW >$f`), refusal: "-secrets"},
		{name: "certificates unreadable", begin: damage("n?/ca.pem n?/ca.key", `chmod 0 $f`),
			warning: "keeping the previous one", refusal: "permission denied"},
		{name: "certificates half written", begin: damage("n?/ca.pem n?/ca.key", `truncate -s 120 $f`),
			warning: "keeping the previous one", refusal: "ca.pem"},
	}
}

// Each cause hits three nodes, their journals and a backup at once. The running cluster keeps its
// lock holder and its writers. Then all nodes restart while the cause lasts, and either serve or log
// why not. When the cause ends, the cluster becomes well without an operator, and has all writes.
//
// Promise: log-never-stops-a-daemon
// Promise: shared-causes-spare-running-nodes
// Promise: nodes-return-after-shared-cause
func TestSharedCauses(t *testing.T) {
	for _, cause := range sharedCauses() {
		t.Run(cause.name, func(t *testing.T) {
			if !cause.inCI {
				testenv.SkipInCI(t)
			}
			t.Parallel()
			s := newSurroundings(t)
			load := startLockedWriters(s)
			end := cause.begin(s)
			s.provokeLogLines()
			if cause.mayStop {
				load.checkExplainedStop(cause, end)
				end = cause.begin(s)
			} else {
				load.checkUndisturbed()
				s.awaitLog(0, cause.warning)
			}

			logged := len(s.log.String())
			s.cluster.Kill()
			if cause.refusal == "" {
				s.await("the restarted nodes serve", load.write)
			} else {
				s.awaitLog(logged, cause.refusal)
			}

			end()
			s.await("the nodes serve after the cause", load.write)
			s.awaitRecovery()
			load.checkNothingIsLost()
			assert.T(t, cause.mayStop || s.backupStarts == 1, "the backup has exited")
		})
	}
}

// lockedWriters are a lock holder, and a writer at each node.
type lockedWriters struct {
	s            *surroundings
	admin        *client.Client
	lock         *client.Lock
	writers      []*client.Client
	acknowledged []string
}

func startLockedWriters(s *surroundings) *lockedWriters {
	l := &lockedWriters{s: s, admin: s.dial(s.cluster.Admin, s.cluster.Admin.Addr)}
	for _, addr := range s.cluster.Addrs() {
		l.writers = append(l.writers, s.dial(s.cluster.User, addr))
	}
	session, err := s.dial(s.cluster.User, s.cluster.User.Addr).NewSession(timed(s.t))
	assert.Equal(s.t, nil, err)
	l.lock, err = session.Lock(timed(s.t), "/app/lock")
	assert.Equal(s.t, nil, err)
	return l
}

// write reports whether each writer could write a new file.
func (l *lockedWriters) write() bool {
	for _, c := range l.writers {
		path := fmt.Sprint("/app/", len(l.acknowledged))
		if _, err := c.Set(l.s.briefly(), path, client.Clobber, []byte(path)); err != nil {
			return false
		}
		l.acknowledged = append(l.acknowledged, path)
	}
	return true
}

// checkUndisturbed writes until the lock has outlived a lease.
func (l *lockedWriters) checkUndisturbed() {
	t, begun := l.s.t, time.Now()
	for time.Since(begun) < proto.DefaultLease+time.Second {
		if sent := time.Now(); !l.write() {
			requireExcuse(t, sent, briefTime, fmt.Errorf("write %d", len(l.acknowledged)))
		}
		time.Sleep(100 * time.Millisecond)
	}
	for _, m := range l.s.cluster.Machines {
		assert.T(t, m.Alive(), "a node has exited")
	}
	if err := l.lock.Err(); err != nil {
		requireExcuse(t, begun, 4*proto.DefaultLease, err) // a stall of half a lease
	}
	if l.s.hearsNotifications {
		l.s.awaitNotifications("WATCHDOG=1")
	}
}

// checkExplainedStop lets a cause last for a lease, ends it, and waits until the cluster has recovered.
func (l *lockedWriters) checkExplainedStop(cause sharedCause, end func()) {
	s, until := l.s, time.Now().Add(proto.DefaultLease)
	for time.Now().Before(until) && l.write() {
		time.Sleep(100 * time.Millisecond)
	}
	if !l.write() {
		s.t.Log("the running cluster has stopped")
		s.awaitLog(0, cause.refusal)
	}
	if !cause.mayEnd {
		s.await("the status names the cause", func() bool {
			st, err := l.admin.Status(s.briefly())
			return err == nil && strings.Contains(st.Recovery.Own.Problem, cause.refusal)
		})
		s.awaitNotifications("WATCHDOG=1")
	}
	end()
	s.await("the running nodes serve again", l.write)
	s.awaitRecovery()
	s.t.Log("the state of the lock:", l.lock.Err())
}

func (l *lockedWriters) checkNothingIsLost() {
	for _, path := range l.acknowledged {
		value, _, err := l.writers[0].Get(timed(l.s.t), path)
		assert.Equal(l.s.t, nil, err)
		assert.Equal(l.s.t, path, string(value))
	}
	last := l.acknowledged[len(l.acknowledged)-1]
	l.s.await("the backup has the last write", func() bool {
		out, err := l.s.cluster.Machines[0].Command(l.s.path("bin/doozer-backup"), "show", "-d", l.s.path("backup"), last).Output()
		return err == nil && strings.Contains(string(out), last)
	})
}

// script returns a cause that two shell commands begin and end.
func script(begin, end string) func(*surroundings) func() {
	return func(s *surroundings) func() {
		s.shell(begin)
		return func() { s.shell(end) }
	}
}

// damage returns a cause that runs a command for each of some files, which is in $f.
func damage(files, command string) func(*surroundings) func() {
	return script("for f in "+files+"; do cp -p $f $f.good; "+command+"; done", "for f in "+files+"; do mv $f.good $f; done")
}

// deleteNodeProgram also kills the journals, so that each node has to find doozer-backup again.
func deleteNodeProgram(s *surroundings) func() {
	end := damage("bin/doozerd", `rm $f`)(s)
	for _, pid := range s.journalPIDs() {
		assert.Equal(s.t, nil, syscall.Kill(pid, syscall.SIGKILL))
	}
	return end
}

// limit returns a cause that lowers a resource limit of the running processes, and of new ones.
func limit(resource string, to int) func(*surroundings) func() {
	return func(s *surroundings) func() {
		setSoftLimits := func(to int) {
			for _, pid := range s.allPIDs() {
				set := s.cluster.Machines[0].Command("prlimit", "-p", strconv.Itoa(pid), fmt.Sprintf("--%s=%d:", resource, to))
				if out, err := set.CombinedOutput(); err != nil {
					assert.T(s.t, s.startPrefix == nil, string(out)) // a process with the hard limit exits by itself
				}
			}
		}
		s.startPrefix = []string{"prlimit", fmt.Sprintf("--%s=%d", resource, to)}
		setSoftLimits(to)
		return func() {
			s.startPrefix = nil
			setSoftLimits(4096)
		}
	}
}

// silenceDNS takes the nodes' name out of /etc/hosts. Their name server never answers.
func silenceDNS(s *surroundings) func() {
	server, err := net.ListenPacket("udp", silentNameServer()+":53")
	assert.Equal(s.t, nil, err)
	s.t.Cleanup(func() { server.Close() })
	return script("cp hosts hosts.good; echo 127.0.0.1 localhost >hosts", "cat hosts.good >hosts")(s)
}

// closeLog also checks that the nodes count and report the lines that they have lost.
func closeLog(s *surroundings) func() {
	s.logReader.Close()
	return func() {
		for _, name := range []string{"doozerd_log_dropped_lines_total", "doozerd_own_journal_log_dropped_lines_total"} {
			s.await(name+" counts", func() bool {
				metrics, _ := s.cluster.Get(s.briefly(), 0, "/metrics")
				return strings.Contains(string(metrics), "\n"+name+" ") && !strings.Contains(string(metrics), name+" 0\n")
			})
		}
		s.openLog()
		s.copyLog()
		s.provokeLogLines()
		s.awaitLog(0, "dropped log lines")
	}
}

// delayLog returns a cause that keeps the log's pipe full. The reader takes one page after each pause.
func delayLog(pause time.Duration) func(*surroundings) func() {
	return func(s *surroundings) func() {
		before := s.logReader
		s.openLog()
		before.Close()
		filler, err := os.OpenFile(s.path("log"), os.O_WRONLY, 0)
		assert.Equal(s.t, nil, err)
		s.t.Cleanup(func() { filler.Close() })
		fill := func() {
			for i, err := 0, error(nil); i < 64 && err == nil; i++ { // a pipe has 16 pages
				_ = filler.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
				_, err = filler.Write([]byte(strings.Repeat(" ", os.Getpagesize())))
			}
		}
		fill()
		turns := time.NewTicker(pause)
		go func() {
			for {
				select {
				case <-turns.C:
					_, _ = io.CopyN(s.log, s.logReader, int64(os.Getpagesize()))
					fill()
				case <-s.t.Context().Done():
					return
				}
			}
		}()
		return func() {
			turns.Stop()
			s.copyLog()
			s.await("the lines of the restart arrive", func() bool { return strings.Count(s.log.String(), "doozerd serves") >= 6 })
		}
	}
}

func removeNotifySocket(s *surroundings) func() {
	s.closeNotifySocket()
	return func() {
		s.openNotifySocket()
		s.copyNotifications()
	}
}

func blockNotifySocket(s *surroundings) func() {
	s.closeNotifySocket()
	s.openNotifySocket()
	for sent := 1; sent > 0; { // each sender has a limit of its own
		filler, err := net.Dial("unixgram", s.path("notify"))
		assert.Equal(s.t, nil, err)
		for sent = -1; err == nil; sent++ {
			_ = filler.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
			_, err = filler.Write([]byte("x"))
		}
		filler.Close()
	}
	return s.copyNotifications
}
