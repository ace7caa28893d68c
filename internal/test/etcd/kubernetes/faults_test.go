package kubernetes

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

const (
	patience   = 5 * time.Minute // limits each wait
	configMaps = "/api/v1/namespaces/default/configmaps"
	events     = "/api/v1/namespaces/default/events"

	writers       = 4
	writePause    = 50 * time.Millisecond
	writesPerStep = 100 // after each fault, and after its end
)

func patientContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// TestAPIServer sets up kube-apiserver as the manual prints it. Under writes, each node is killed,
// and then all restart in turn. No cache may list again, and no object may be lost.
func TestAPIServer(t *testing.T) {
	testenv.NeedsTool(t, "kube-apiserver", "openssl")
	dir := t.TempDir()
	c, flags := startAsPrinted(t, dir)
	s := startAPIServer(t, dir, flags)
	load := &workload{server: s, written: contents{}, watched: contents{}}
	poll.Limit(patience).UntilNil(t, "an Event, which has a lease", func() error {
		return load.write(http.MethodPost, events, http.StatusConflict,
			json.RawMessage(`{"metadata": {"name": "leased"}, "involvedObject": {"namespace": "default"}}`))
	})
	stop := load.start(t)

	load.awaitWrites(t)
	lists := s.cacheLists()
	for i := range c.Machines {
		c.Kill(i)
		load.awaitWrites(t)
		assert.Equal(t, nil, c.Start(i))
		assert.Equal(t, nil, c.AwaitWell(patientContext(t)))
		load.awaitWrites(t)
	}
	assert.Equal(t, nil, c.Restart(patientContext(t)))
	load.awaitWrites(t)
	stop()

	load.await(t, "the watch has all changes", func() bool { return maps.Equal(load.written, load.watched) })
	assert.Equal(t, nil, s.AwaitReady(patientContext(t)))
	assert.Equal(t, lists, s.cacheLists())
	t.Logf("%d writes, %d repeated, %d objects", load.writes.Load(), load.repeats.Load(), len(load.written))

	s.Kill() // the next one has only what the cluster has
	s = startAPIServer(t, dir, flags)
	var list struct{ Items []configMap }
	assert.Equal(t, nil, json.Unmarshal(s.get(configMaps), &list))
	stored := contents{}
	for _, m := range list.Items {
		stored.note(m, false)
	}
	assert.Equal(t, load.written, stored)
	s.get(events + "/leased")
}

// startAsPrinted follows the steps of doc/etcd.md in a directory, and returns the flags for
// kube-apiserver.
func startAsPrinted(t *testing.T, dir string) (*testcluster.Cluster, []string) {
	run := func(marker string, env ...string) {
		cmd := exec.Command("sh", "-ec", printed.Block(t, "etcd.md", marker))
		cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
		out, err := cmd.CombinedOutput()
		assert.Equal(t, nil, err, string(out))
	}
	run("/CN=kube-apiserver")
	c := testcluster.ForTest(t, testcluster.Config{
		Settings: []string{printed.Block(t, "etcd.md", "etcdca =", "/etc/doozer", dir, ":2379", ":0")},
		Ports:    []string{"-etcd"},
	})
	run("user add kube-apiserver", c.Admin.Env()...)
	assert.Equal(t, nil, c.AwaitEtcd(patientContext(t)))

	at := c.PortAddrs("-etcd")
	return c, strings.Fields(printed.Block(t, "etcd.md", "--etcd-servers",
		"10.0.0.1:2379", at[0], "10.0.0.2:2379", at[1], "10.0.0.3:2379", at[2], "ca.pem", c.CA))
}

type configMap struct {
	Metadata struct {
		Name string `json:"name"`
	} `json:"metadata"`
	Data map[string]string `json:"data"`
}

// contents are the hashes of ConfigMaps, by their names.
type contents map[string][sha256.Size]byte

func (c contents) note(m configMap, isDeleted bool) {
	if isDeleted {
		delete(c, m.Metadata.Name)
	} else {
		c[m.Metadata.Name] = sha256.Sum256([]byte(m.Data["text"]))
	}
}

// workload creates, updates and deletes ConfigMaps, and follows them with a single watch.
type workload struct {
	server          *apiServer
	writes, repeats atomic.Int64

	mu               sync.Mutex
	written, watched contents
	failure          error
}

// start begins the watch and the writes. stop returns after the last write.
func (w *workload) start(t *testing.T) (stop func()) {
	answer, err := w.server.Send(w.server.t.Context(), http.MethodGet, configMaps+"?watch=1", nil)
	assert.Equal(t, nil, err)
	go func() {
		defer answer.Body.Close()
		w.fail(w.follow(json.NewDecoder(answer.Body)))
	}()

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	var last atomic.Int64
	for range writers {
		running.Go(func() {
			for wait.Sleep(ctx, writePause) {
				if err := w.writeObject(last.Add(1)); err != nil {
					w.fail(err)
					return
				}
			}
		})
	}
	return func() { cancel(); running.Wait() }
}

func (w *workload) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failure = err
}

// follow notes the events of a watch until it ends, as it does after a relist.
func (w *workload) follow(stream *json.Decoder) error {
	for {
		var event struct {
			Type   string
			Object configMap
		}
		if err := stream.Decode(&event); err != nil || event.Type == "ERROR" {
			return fmt.Errorf("the watch has ended: %s %v", event.Type, err)
		}
		w.mu.Lock()
		w.watched.note(event.Object, event.Type == "DELETED")
		w.mu.Unlock()
	}
}

// writeObject creates and updates the nth ConfigMap. Each third is deleted, and a few have 900 kB.
func (w *workload) writeObject(n int64) error {
	var m configMap
	m.Metadata.Name = fmt.Sprintf("map-%06d", n)
	if err := w.write(http.MethodPost, configMaps, http.StatusConflict, m); err != nil {
		return err
	}

	size := 3_000
	if n%100 == 1 {
		size = 900_000
	}
	m.Data = map[string]string{"text": strings.Repeat(m.Metadata.Name, size/len(m.Metadata.Name))}
	path, isDeleted := configMaps+"/"+m.Metadata.Name, n%3 == 0
	err := w.write(http.MethodPut, path, http.StatusOK, m)
	if err == nil && isDeleted {
		err = w.write(http.MethodDelete, path, http.StatusNotFound, nil)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.written.note(m, isDeleted)
	return err
}

// write repeats a request while its outcome is unknown. applied is the status which then shows that
// an earlier attempt has succeeded.
func (w *workload) write(method, path string, applied int, object any) error {
	ctx, cancel := context.WithTimeout(w.server.t.Context(), patience)
	defer cancel()
	for isRepeat := false; ; isRepeat = true {
		status, body := w.server.Call(w.server.t.Context(), method, path, object)
		switch {
		case status/100 == 2, isRepeat && status == applied:
			w.writes.Add(1)
			return nil
		case status/100 != 5 || !wait.Sleep(ctx, writePause):
			return fmt.Errorf("%s %s: %d %s", method, path, status, body)
		}
		w.repeats.Add(1)
	}
}

// await waits for a condition, which runs under the lock. It fails the test if the workload fails.
func (w *workload) await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	poll.Limit(patience).Until(t, what, func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		assert.Equal(t, nil, w.failure, fmt.Sprint(w.failure))
		return holds()
	})
}

func (w *workload) awaitWrites(t *testing.T) {
	t.Helper()
	goal := w.writes.Load() + writesPerStep
	w.await(t, "further writes", func() bool { return w.writes.Load() >= goal })
}
