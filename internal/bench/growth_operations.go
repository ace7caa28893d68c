package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

func growths() []growth {
	return []growth{
		{"`GetFile`, %s directories", 1_000, 2_000, oneThing, getFiles},
		{"`Search` in one of %s directories", 1_000, 1_000, oneThing, searchDirs},
		{"write, and `Stat` by a user who sees some of %s files", 10_000, 100, oneThing, statAsUser},
		{"lock and unlock, after %s uses", 2_000, 100, oneThing, lockAgain},
		{"pass a lock on, %s waiters", 100, 100, oneThing, passLock},
		{"the same by HTTP, %s waiters", 20, 100, oneThing, passHTTPLock},
		{"`Election.Leader`, %s candidates", 100, 500, oneThing, findLeader},
		{"`Getdir`, after %s deletions", 10_000, 500, oneThing, listAmongDeleted},
		{"`Watch` of one file, from %s changes ago", 20_000, 500, oneThing, watchOld},
		{"one change in a `Mirror` of %s files", 10_000, 500, oneThing, followMirror},
		{"`doozer template` of one of %s files", 10_000, 20, oneThing, renderValue},
		{"`doozer locks`, after %s changes", 20_000, 1, oneThing, listOldLocks},
		{"etcd's `WithLastKey`, %s keys", 10_000, 100, oneThing, getLastKey},
		{"`Set` of a missing file with a revision from %s changes ago", 20_000, 200, oneThing, createAfterRevision},
		{"`Discovery.Pick`, %s instances", 1_000, 100_000, oneThing, pickInstance},
		{"`doozer drain -host` and `undrain`, %s instances", 1_000, 2, everything, drainInstance},
		{"`Discover`, %s instances", 100, 20, everything, startDiscovery},
		{"`Discover`, %s instances", 1_000, 5, everything, startDiscovery},
		{"one change in a `Discovery` of %s instances", 1_000, 100, everything, followDiscovery},
		{"`doozer end-sessions`, %s sessions", 20_000, 1, everything, endLeakedSessions},
		{"`doozer locks`, %s locks", 1_000, 1, everything, listLocks},
		{"DNS: %s instances register", 1_000, 1, everything, registerAtOnce},
		{"`CompareRange`, %s directories", 10_000, 10, everything, compareDirs},
		{"etcd's `Delete` of %s keys", 10_000, 1, everything, deletePrefix},
		{"`doozer-backup show` of one of %s files", 10_000, 2, everything, showSaved},
		{"longest `Get` while %s files are deleted", 100_000, 1, everything, deleteRange},
	}
}

// fillHistory makes as many changes of other files as a node keeps, or fewer next to the few
// directories of a test.
func (n *growthNode) fillHistory(dirs int) error { return n.changeOthers(360 * min(dirs, 1_000)) }

// dirFile returns a file of the directory that most operations use.
var dirFile = numbered("/dir/%d")

// scattered returns numbers below n that are far apart, and all different for i < n.
func scattered(i, n int) int { return i * 7919 % n }

// expect returns err, or an error if an answer is not the right one.
func expect[T comparable](got, want T, err error) error {
	if err == nil && got != want {
		return fmt.Errorf("the answer is %v instead of %v", got, want)
	}
	return err
}

func getFiles(n *growthNode, dirs int) (operation, error) {
	path := numbered("/dirs/%d/file")
	return func(i int) error {
		f, _, err := n.GetFile(n.ctx, path(scattered(i, dirs)))
		return expect(f.Rev > 0, true, err)
	}, errors.Join(n.write(dirs, path), n.fillHistory(dirs))
}

// writeDirs writes directories with three files each, in no order.
func (n *growthNode) writeDirs(dirs int) error {
	return n.write(3*dirs, func(i int) string { return fmt.Sprintf("/dirs/%d/%d", scattered(i, dirs), i/dirs) })
}

func searchDirs(n *growthNode, dirs int) (operation, error) {
	return func(i int) error {
		page, err := n.Search(n.ctx, client.Search{Glob: fmt.Sprintf("/dirs/%d/*", scattered(i, dirs))})
		if err != nil {
			return err
		}
		return expect(len(page.Files), 3, nil)
	}, errors.Join(n.writeDirs(dirs), n.fillHistory(dirs))
}

func compareDirs(n *growthNode, dirs int) (operation, error) {
	return func(int) error {
		t := new(client.Txn).CompareRange(client.Range{Dir: "/dirs"}, client.Writes, client.Less, 2)
		_, err := n.Commit(n.ctx, t)
		return err
	}, n.writeDirs(dirs)
}

func statAsUser(n *growthNode, files int) (operation, error) {
	secret, err := n.runTool("doozer", "-a", n.node.Addr, "user", "add", "reader", "read", "/dir/*7")
	if err != nil {
		return nil, err
	}

	user, err := n.dialNode(strings.TrimSpace(string(secret)))
	return func(i int) error {
		if _, err := n.Set(n.ctx, fmt.Sprintf("/dir/new%d-7", i), client.Missing, nil); err != nil {
			return err
		}
		size, _, err := user.Stat(n.ctx, "/dir")
		return expect(size, files/10+i+1, err)
	}, errors.Join(err, n.write(files, dirFile))
}

func lockAgain(n *growthNode, uses int) (operation, error) {
	s, err := n.NewSession(n.ctx)
	use := func(int) error { return n.holdLock(s, func() {}) }
	for i := 0; i < uses && err == nil; i++ {
		err = use(i)
	}
	return use, err
}

// holdLock calls a function while a session has the lock.
func (n *growthNode) holdLock(s *client.Session, meanwhile func()) error {
	l, err := s.Lock(n.ctx, "/lock")
	if err != nil {
		return err
	}
	meanwhile()
	return l.Unlock(n.ctx)
}

// keepQueue starts waiters that take the lock again and again, by calling hold. The operation lets
// the holder release it.
func (n *growthNode) keepQueue(waiters int, hold func(waiter int, meanwhile func()) error) (operation, error) {
	turns := make(chan error)
	report := func(err error) {
		select {
		case turns <- err:
		case <-n.ctx.Done():
		}
	}
	for i := range waiters {
		go func() {
			for n.ctx.Err() == nil {
				if err := hold(i, func() { report(nil) }); err != nil {
					report(err)
				}
			}
		}()
	}

	err := n.await("all are in the queue", func() bool {
		size, _, _ := n.Stat(n.ctx, "/lock")
		return size == waiters
	})
	return func(int) error {
		select {
		case err := <-turns:
			return err
		case <-n.ctx.Done():
			return n.ctx.Err()
		}
	}, err
}

func passLock(n *growthNode, waiters int) (op operation, err error) {
	sessions := make([]*client.Session, (waiters+99)/100)
	for i := range sessions {
		if sessions[i], err = n.NewSession(n.ctx); err != nil {
			return nil, err
		}
	}
	return n.keepQueue(waiters, func(i int, meanwhile func()) error { return n.holdLock(sessions[i/100], meanwhile) })
}

func passHTTPLock(n *growthNode, waiters int) (operation, error) {
	type answer struct {
		Session string
		Held    bool
	}
	web := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: waiters}}
	ask := func(method, target string) (a answer, err error) {
		body, err := fetch(n.ctx, web, method, n.node.Web+"v1/"+target, growthSecret)
		if err == nil {
			err = json.Unmarshal(body, &a)
		}
		return a, err
	}

	places := make([]string, waiters)
	for i := range places {
		a, err := ask("POST", "sessions?lease=3600")
		if err != nil {
			return nil, err
		}
		places[i] = "locks/lock?session=" + a.Session
	}

	return n.keepQueue(waiters, func(i int, meanwhile func()) error {
		a, err := ask("POST", places[i]+"&wait=60")
		if a.Held {
			meanwhile()
			_, err = ask("DELETE", places[i])
		}
		return err
	})
}

func findLeader(n *growthNode, candidates int) (operation, error) {
	return func(int) error {
		_, err := n.Election("/election").Leader(n.ctx)
		return err
	}, n.write(candidates, numbered("/election/%d"))
}

func listAmongDeleted(n *growthNode, deleted int) (operation, error) {
	del := func(t *client.Txn, i int) { t.Del(dirFile(i), client.Clobber) }
	return func(int) error {
		for name, err := range n.Getdir(n.ctx, "/dir") {
			if err := expect("/dir/"+name, dirFile(deleted), err); err != nil {
				return err
			}
		}
		return nil
	}, errors.Join(n.write(deleted+1, dirFile), n.commit(deleted, del))
}

func watchOld(n *growthNode, changes int) (operation, error) {
	first, err := n.Set(n.ctx, "/watched", client.Clobber, nil)
	if err := errors.Join(err, n.changeOthers(changes)); err != nil {
		return nil, err
	}

	last, err := n.Set(n.ctx, "/watched", client.Clobber, nil)
	return func(int) error {
		w, err := n.OneFile().Watch(n.ctx, "/watched", first+1)
		if err != nil {
			return err
		}
		defer w.Close()
		ev, err := w.Next()
		return expect(ev.Rev, last, err)
	}, err
}

func followMirror(n *growthNode, files int) (operation, error) {
	if err := n.write(files, dirFile); err != nil {
		return nil, err
	}

	m, err := n.Mirror(n.ctx, "/**")
	if err == nil {
		context.AfterFunc(n.ctx, m.Close)
	}
	return func(i int) error {
		rev, err := n.Set(n.ctx, dirFile(scattered(i, files)), client.Clobber, nil)
		if err == nil {
			_, err = m.Await(n.ctx, rev)
		}
		return err
	}, err
}

// renderValue changes another file, and then the one that the template shows.
func renderValue(n *growthNode, files int) (operation, error) {
	source, target := filepath.Join(n.dir, "template"), filepath.Join(n.dir, "rendered")
	err := errors.Join(n.write(files, dirFile), os.WriteFile(source, []byte(`{{getv "/dir/0"}}`), 0o600))
	if err == nil {
		_, err = n.startProcess(n.tool("doozer"), "-a", n.node.Addr, "template", "-quiet-period", "0", source, target)
	}

	return func(i int) error {
		value := fmt.Append(nil, i)
		for _, path := range []string{"/dir/1", "/dir/0"} {
			if _, err := n.Set(n.ctx, path, client.Clobber, value); err != nil {
				return err
			}
		}
		return n.await("it has rendered the value", func() bool {
			text, _ := os.ReadFile(target)
			return bytes.Equal(text, value)
		})
	}, err
}

func listLocks(n *growthNode, locks int) (operation, error) {
	s, err := n.NewSession(n.ctx)
	if err != nil {
		return nil, err
	}

	err = n.commit(locks, func(t *client.Txn, i int) {
		path, name := fmt.Sprintf("/locks/%d/%s-1", i, s.Name()), []byte(s.Name())
		t.Set(path, client.Missing, name).Set(ctl.Links+path, client.Missing, name)
	})
	return func(int) error {
		out, err := n.runTool("doozer", "-a", n.node.Addr, "locks")
		return expect(bytes.Count(out, []byte("/locks/")), locks, err)
	}, err
}

// listOldLocks lists 1,000 locks, or fewer after the few changes of a test.
func listOldLocks(n *growthNode, changes int) (operation, error) {
	op, err := listLocks(n, min(changes, 1_000))
	return op, errors.Join(err, n.changeOthers(changes))
}

// registerAtOnce registers instances of one service, and waits until DNS has the last one.
func registerAtOnce(n *growthNode, instances int) (operation, error) {
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, n.dns)
	}}
	awaitLast := func(listed bool) error {
		return n.await("DNS follows the service", func() bool {
			addrs, _ := resolver.LookupIP(n.ctx, "ip4", fmt.Sprintf("i%d.web.doozer.", instances-1))
			return len(addrs) > 0 == listed
		})
	}

	n.reset = func() error { return errors.Join(n.deleteDir("/services"), awaitLast(false)) }
	return func(int) error {
		return errors.Join(n.write(instances, numbered("/services/web/i%d")), awaitLast(true))
	}, nil
}

func (n *growthNode) deleteDir(dir string) error {
	_, err := n.Commit(n.ctx, new(client.Txn).DelRange(client.Range{Dir: dir}, client.Clobber))
	return err
}

// keyFile returns the file of a key of doozer-etcd. All keys begin with "k".
func keyFile(i int) string { return fmt.Sprintf("/keys/k%07d", i) }

// startEtcdAPI starts a doozer-etcd, and returns a client of it that does not log in.
func (n *growthNode) startEtcdAPI() (*clientv3.Client, error) {
	addr, err := n.addEtcdAPI(n.ctx, n.bench.doozerEtcd, "-a", n.node.Addr, "-dir", "/keys", "-users-only=false")
	if err != nil {
		return nil, err
	}
	c, err := newEtcdClient(addr)
	if err == nil {
		n.clients = append(n.clients, c)
	}
	return c, err
}

func getLastKey(n *growthNode, keys int) (operation, error) {
	c, err := n.startEtcdAPI()
	return func(int) error {
		got, err := c.Get(n.ctx, "k", clientv3.WithLastKey()...)
		if err != nil || len(got.Kvs) != 1 {
			return errors.Join(err, errors.New("no last key"))
		}
		return expect("/keys/"+string(got.Kvs[0].Key), keyFile(keys-1), nil)
	}, errors.Join(err, n.write(keys, keyFile))
}

func deletePrefix(n *growthNode, keys int) (operation, error) {
	c, err := n.startEtcdAPI()
	n.reset = func() error { return n.write(keys, keyFile) }
	return func(int) error {
		got, err := c.Delete(n.ctx, "k", clientv3.WithPrefix())
		if err != nil {
			return err
		}
		return expect(got.Deleted, int64(keys), nil)
	}, err
}

// showSaved finds a file in a snapshot. That is work on everything, since the tool checks all of
// it.
func showSaved(n *growthNode, files int) (operation, error) {
	snapshot := filepath.Join(n.dir, "tree.snap")
	err := n.write(files, dirFile)
	if err == nil {
		_, err = n.runTool("doozer-backup", "snapshot", "-a", n.node.Addr, "-o", snapshot)
	}

	return func(int) error {
		out, err := n.runTool("doozer-backup", "show", snapshot, "/dir/7")
		return expect(bytes.HasPrefix(out, []byte("/dir/7 ")), true, err)
	}, err
}

// deleteRange measures the time of the slowest read, while a range is deleted and the history drops
// its changes.
func deleteRange(n *growthNode, files int) (operation, error) {
	reader, err := n.dialNode(growthSecret)
	n.reset = func() error { return n.write(files, numbered("/dir/%07d")) }
	return func(int) error {
		deleted := make(chan error, 1)
		go func() { deleted <- errors.Join(n.unlessLate(n.deleteDir("/dir")), n.unlessLate(n.changeOthers(1_000))) }()
		for {
			begun := time.Now()
			_, _, err := reader.Get(n.ctx, "/other/0")
			for errors.Is(err, client.ErrNoQuorum) && time.Since(begun) < restartTime { // it waits for the journal
				_, _, err = reader.Get(n.ctx, "/other/0")
			}
			if err != nil {
				return err
			}
			n.elapsed = max(n.elapsed, time.Since(begun))
			if len(deleted) > 0 {
				return <-deleted
			}
		}
	}, err
}

// unlessLate returns the error of a write, unless the journal has only not saved it in time. A read
// of the lone node waits for the journal, so the measured time includes that.
func (n *growthNode) unlessLate(err error) error {
	if errors.Is(err, client.ErrOutcomeUnknown) {
		n.bench.printResult("growth: a write was not confirmed in time: %v", err)
		return nil
	}
	return err
}
