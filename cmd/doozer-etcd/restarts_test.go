package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	clientv3 "go.etcd.io/etcd/client/v3"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto"
)

// journaled is a cluster with journals, whose nodes keep their addresses when they restart.
type journaled struct {
	*testcluster.Cluster
	t     *testing.T
	admin *client.Client
}

// startJournaled returns a cluster of n nodes, when its mode is on disk.
func startJournaled(t *testing.T, n int, security testcluster.Security) *journaled {
	cfg := testcluster.Config{Members: n, Security: security}
	j := &journaled{t: t, Cluster: testcluster.ForTest(t, cfg)}

	var err error
	j.admin, err = j.Admin.Dial(patientContext(t))
	assert.Equal(t, nil, err)
	t.Cleanup(func() { j.admin.Close() })
	first := j.set("/first", "")
	poll.Limit(patience).Until(t, "the first write is durable", func() bool { return j.status().Durable >= first })
	return j
}

// restart stops a node gracefully, and starts it again.
func (j *journaled) restart(i int) { assert.Equal(j.t, nil, j.Restart(patientContext(j.t), i)) }

// cyclePower kills all nodes and the writers of their journals, and waits until they have recovered.
func (j *journaled) cyclePower() {
	j.Kill()
	assert.Equal(j.t, nil, j.Start())
	assert.Equal(j.t, nil, j.AwaitReady(patientContext(j.t)))
}

// set writes a file until that is acknowledged.
func (j *journaled) set(path, value string) (rev int64) {
	poll.Limit(patience).Until(j.t, "the write is acknowledged", func() bool {
		var err error
		rev, err = j.admin.Set(j.t.Context(), path, client.Clobber, []byte(value))
		return err == nil
	})
	return rev
}

func (j *journaled) status() *proto.RecoveryStatus {
	s, err := j.admin.Status(j.t.Context())
	if err != nil || s.Recovery == nil {
		return new(proto.RecoveryStatus)
	}
	return s.Recovery
}

// pythonWatcher has a session with a file, and prints the changes of /etcd/*.
const pythonWatcher = `
import sys, doozer
db = doozer.Client(sys.argv[1], timeout=600)
with db.session() as session, db.watch("/etcd/*") as changes:
    session.set("/held/python", "")
    print("began", flush=True)
    for change in changes:
        print(change.rev, change.value.decode(), flush=True)
        assert session.alive
`

// watchers follow the same keys with three clients, and each of these has a session. A line is the
// revision and the value of a change.
type watchers struct {
	ofGo, ofEtcd testcluster.Output
	python       *testcluster.Process
	session      *client.Session
	ended        chan error // why a watch has ended
}

func startWatchers(t *testing.T, j *journaled, etcd *clientv3.Client) *watchers {
	ctx, w := patientContext(t), &watchers{ended: make(chan error, 2)}
	c, err := client.Dial(ctx, j.Admin.Addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	w.session, err = c.NewSession(ctx)
	assert.Equal(t, nil, err)
	_, err = w.session.Set(ctx, "/held/go", client.Missing, nil)
	assert.Equal(t, nil, err)

	lease, err := etcd.Grant(ctx, int64(patience.Seconds()))
	assert.Equal(t, nil, err)
	_, err = etcd.Put(ctx, "/held", "", clientv3.WithLease(lease.ID))
	assert.Equal(t, nil, err)

	changes, err := c.Watch(ctx, "/etcd/*", 0)
	assert.Equal(t, nil, err)
	go func() {
		for ev, err := range changes.All() {
			if err != nil {
				w.ended <- err
			}
			fmt.Fprintln(&w.ofGo, ev.Rev, string(ev.Value))
		}
	}()

	answers := etcd.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	assert.T(t, (<-answers).Created)
	go func() {
		var last clientv3.WatchResponse
		for last = range answers {
			for _, ev := range last.Events {
				fmt.Fprintln(&w.ofEtcd, ev.Kv.ModRevision, string(ev.Kv.Value))
			}
		}
		w.ended <- fmt.Errorf("the watch of etcd's client: %w", last.Err())
	}()

	cmd := exec.Command("python3", "-B", "-c", pythonWatcher, strings.Join(j.URLs(), ","))
	cmd.Env = append(os.Environ(), "PYTHONPATH="+repository+"/client/python/src")
	w.python, err = testcluster.Start("python3", cmd)
	assert.Equal(t, nil, err)
	t.Cleanup(w.python.Kill)
	assert.Equal(t, nil, w.python.Await(ctx, "it watches", func() bool { return w.python.Stdout.String() != "" }))
	return w
}

// linesUpTo returns the lines of each watcher, when all have received a value.
func (w *watchers) linesUpTo(t *testing.T, value string) (lines []string) {
	poll.Limit(patience).Until(t, "all watchers have the value", func() bool {
		select {
		case err := <-w.ended:
			t.Fatal(err)
		default:
		}
		assert.T(t, w.python.Alive(), w.python.Stderr.String())
		lines = []string{w.ofGo.String(), w.ofEtcd.String(), strings.TrimPrefix(w.python.Stdout.String(), "began\n")}
		return strings.Count(strings.Join(lines, ""), " "+value+"\n") == len(lines)
	})
	return lines
}

// putUntil puts new values until stop is closed. It notes a line for each that is acknowledged.
func putUntil(ctx context.Context, stop <-chan struct{}, c *clientv3.Client, key string, note func(line string)) {
	for i := 0; ; i++ {
		select {
		case <-stop:
			return
		case <-time.After(5 * time.Millisecond):
		}
		value := fmt.Sprint(key, "-", i)
		if a, err := c.Put(ctx, key, value); err == nil {
			note(fmt.Sprintln(a.Header.Revision, value))
		}
	}
}

// While clients write, each node restarts, then all lose their power, and then etcd's client moves
// to a doozer-etcd that has just started.
//
// Promise: watches-survive-lossless-recovery
func TestWatchesAndSessionsSurviveRestarts(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.NeedsTool(t, "python3")
	t.Parallel()
	ctx, j := patientContext(t), startJournaled(t, 3, testcluster.Open)
	j.set(ctl.Lease, patience.String()) // so that no outage is too long for a session
	front, stopFront := startStoppable(t, j.Admin.Addr)
	etcd, writer := dialClient(t, front), dialClient(t, startServer(t, j.Admin.Addr))
	barrier := recipe.NewBarrier(etcd, "/barrier")
	assert.Equal(t, nil, barrier.Hold())
	passed := make(chan error, 1)
	go func() { passed <- barrier.Wait() }()
	w := startWatchers(t, j, etcd)

	var acknowledged testcluster.Output
	var count atomic.Int64
	var writing sync.WaitGroup
	stop := make(chan struct{})
	stopWriting := sync.OnceFunc(func() { close(stop); writing.Wait() })
	t.Cleanup(stopWriting)
	for _, key := range []string{"/a", "/b", "/c"} {
		writing.Go(func() {
			putUntil(ctx, stop, writer, key, func(line string) { fmt.Fprint(&acknowledged, line); count.Add(1) })
		})
	}
	for _, fault := range []func(){
		func() {},
		func() { j.restart(0) }, func() { j.restart(1) }, func() { j.restart(2) },
		j.cyclePower,
		func() { etcd.SetEndpoints(startServer(t, j.Admin.Addr)); stopFront() },
	} {
		fault()
		goal := count.Load() + 50
		poll.Limit(patience).Until(t, "writes continue", func() bool { return count.Load() >= goal })
	}
	stopWriting()

	_, err := writer.Put(ctx, "/a", "last")
	assert.Equal(t, nil, err)
	lines := w.linesUpTo(t, "last")
	assert.Equal(t, lines[0], lines[1])
	assert.Equal(t, lines[0], lines[2])
	for line := range strings.Lines(acknowledged.String()) {
		assert.Equal(t, 1, strings.Count(lines[0], line), line)
	}
	assert.NotEqual(t, (*proto.Recovered)(nil), j.status().Last)
	t.Log(count.Load(), "writes were acknowledged")

	assert.Equal(t, nil, w.session.Err())
	for _, path := range []string{"/held/go", "/held/python", keyspace.Dir("/etcd").Path("/held")} {
		_, rev, err := j.admin.Get(ctx, path)
		assert.T(t, err == nil && rev > 0, path, err)
	}
	assert.Equal(t, 0, len(passed))
	assert.Equal(t, nil, recipe.NewBarrier(writer, "/barrier").Release())
	assert.Equal(t, nil, <-passed)
}

// A user who may read only some files watches these through two power cuts.
func TestWatchOfUserCrossesRecoveries(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	ctx, j := patientContext(t), startJournaled(t, 1, testcluster.TLS)
	setUser(t, j.admin, appSecret)
	c, err := client.Config{Secret: "app:" + appSecret, TLS: client.Files{CA: j.CA}}.Dial(ctx, j.Admin.Addr)
	assert.Equal(t, nil, err)
	defer c.Close()
	w, err := c.Watch(ctx, "/etcd/*", 0)
	assert.Equal(t, nil, err)

	for range 2 { // the watch is not read meanwhile, so it crosses both at once
		j.cyclePower()
	}
	j.set("/etcd/.hidden", "")
	j.set("/etcd/.app.a", "")
	ev, err := w.Next()
	assert.Equal(t, []any{"/etcd/.app.a", nil}, []any{ev.Path, err})
}

// A recovery in the fast mode loses a change that a watch has reported. The journal stands still,
// so that is certain.
func TestWatchEndsAfterLostChange(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	for name, mode := range map[string]string{"on disk": ctl.DurableOff, "on no disk": ctl.DurableOffNow} {
		t.Run(name, func(t *testing.T) {
			ctx, j := patientContext(t), startJournaled(t, 1, testcluster.Open)
			etcd := dialClient(t, startServer(t, j.Admin.Addr))
			kept, err := etcd.Put(ctx, "/a", "kept")
			assert.Equal(t, nil, err)
			if mode == ctl.DurableOff {
				j.set(ctl.Durable, mode)
				poll.Limit(patience).Until(t, "the mode is fast", func() bool { // before the journal stops
					return j.status().Mode == proto.ModeFast
				})
			}
			answers := etcd.Watch(ctx, "/a", clientv3.WithCreatedNotify())
			assert.T(t, (<-answers).Created)

			children := testcluster.Children(j.Machines[0].Cmd.Process.Pid)
			if len(children) != 1 {
				testenv.SkipWithout(t, "a list of the children of a process")
			}
			assert.Equal(t, nil, testcluster.Freeze(children[0]))
			if mode == ctl.DurableOffNow {
				j.set(ctl.Durable, mode)
			}
			poll.Limit(patience).Until(t, "a write succeeds", func() bool {
				_, err = etcd.Put(ctx, "/a", "lost")
				return err == nil
			})
			lost := (<-answers).Events[0].Kv.ModRevision
			j.cyclePower()

			assert.NotEqual(t, int64(0), (<-answers).CompactRevision)
			if mode == ctl.DurableOff {
				assert.NotEqual(t, int64(0), (<-etcd.Watch(ctx, "/a", clientv3.WithRev(lost+1))).CompactRevision)
			}
			now, err := etcd.Get(ctx, "/a")
			assert.Equal(t, nil, err)
			assert.Equal(t, kept.Header.Revision, now.Header.Revision)
			again := <-etcd.Watch(ctx, "/a", clientv3.WithRev(now.Header.Revision))
			assert.Equal(t, nil, again.Err())
			assert.Equal(t, "kept", string(again.Events[0].Kv.Value))
		})
	}
}

// The history has moved on. A watch continues if the keys show what it has missed.
func TestKeysStandInForHistory(t *testing.T) {
	t.Parallel()
	ctx, node := patientContext(t), startNode(t, "-hist", "100")
	etcd := dialClient(t, startServer(t, node))
	revs := make(map[string]int64)
	for _, key := range []string{"/gone", "", "/quiet/a", "/quiet/b", "/busy", "/busy"} {
		op := clientv3.OpPut(key, "old")
		if key == "" {
			op = clientv3.OpDelete("/gone")
		}
		a, err := etcd.Txn(ctx).Then(op).Commit()
		assert.Equal(t, nil, err)
		revs[key] = a.Header.Revision
	}
	c, err := client.Dial(ctx, node)
	assert.Equal(t, nil, err)
	defer c.Close()
	poll.Limit(patience).Until(t, "the history is trimmed", func() bool {
		_, err := c.Set(ctx, "/other", client.Clobber, nil)
		status, _ := c.Status(ctx)
		return err == nil && status != nil && status.FirstKept > revs["/busy"]
	})

	prefix, previous := clientv3.WithPrefix(), clientv3.WithPrevKV()
	cases := []struct {
		key   string
		opts  []clientv3.OpOption
		from  int64
		first string // the value in the first event; "none": there is none; "": the watch ends
	}{
		{"/quiet/a", nil, revs["/gone"] + 1, ""},
		{"/quiet/a", nil, revs["/quiet/a"], "old"},
		{"/quiet/a", nil, revs["/quiet/a"] + 1, "none"},
		{"/quiet/", []clientv3.OpOption{prefix}, revs["/quiet/a"], ""},
		{"/quiet/", []clientv3.OpOption{prefix, previous}, revs["/quiet/b"], "old"},
		{"/quiet/", []clientv3.OpOption{prefix}, revs["/busy"], "none"},
		{"/gone", nil, revs["/gone"] + 1, ""},
		{"/busy", nil, revs["/busy"], "old"},
		{"/busy", []clientv3.OpOption{previous}, revs["/busy"], ""},
	}
	var watches []clientv3.WatchChan
	for _, c := range cases {
		watches = append(watches, etcd.Watch(ctx, c.key, append(c.opts, clientv3.WithRev(c.from))...))
	}
	for i, c := range cases {
		if c.first != "none" {
			a := <-watches[i]
			assert.Equal(t, c.first == "", a.CompactRevision > 0, c)
			assert.T(t, c.first == "" || string(a.Events[0].Kv.Value) == c.first, c)
		}
	}
	for i, c := range cases {
		if c.first == "none" {
			assert.Equal(t, nil, awaitProgress(ctx, etcd, watches[i]), c)
		}
	}
}

// awaitProgress returns when a watch has all changes, or why it has ended.
func awaitProgress(ctx context.Context, c *clientv3.Client, w clientv3.WatchChan) error {
	if err := c.RequestProgress(ctx); err != nil {
		return err
	}
	a := <-w
	if a.Err() == nil && !a.IsProgressNotify() {
		return fmt.Errorf("the watch returns %v", a.Events)
	}
	return a.Err()
}
