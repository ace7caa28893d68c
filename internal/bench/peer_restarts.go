package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
)

// The rows of restarts beside etcd.
const (
	restartRow      = "restart of one node, s"
	restartBytesRow = "it fetches, kB"
	missedRow       = "start of one node that missed 2 MB, s"
	missedBytesRow  = "that one fetches, kB"
	startAllRow     = "start of all nodes, s"
	recoveryRow     = "recovery after all were killed, s"

	missedFiles = 2000
)

// restarter is a cluster of three nodes with disks, with files of 1 kB in the directory /large.
type restarter interface {
	// fill writes the first files at a node.
	fill(ctx context.Context, node, files int) error
	// awaitNodes waits until each of the first nodes votes, and has taken a durable write.
	awaitNodes(ctx context.Context, nodes int) error
	// count returns the number of files at the first node.
	count(ctx context.Context) (int64, error)
	// fetched returns the bytes that the first node has got from the others in order to start.
	fetched(ctx context.Context) (float64, error)
}

// compareRestarts returns a measurement of the restarts of Doozer and etcd, which have some files.
func (b *bench) compareRestarts(files int) measurement {
	return func(ctx context.Context, t *table) error {
		t.counted = true
		all, err := startSystems(ctx, b.disk, b.journaled(true), rival(b, startEtcd, b.old.journaled(true)))
		if err != nil {
			return err
		}
		defer all.kill()

		other := rival[restarter](b, etcdRestarter{all[1]}, doozerRestarter{all[1]})
		clusters := []restarter{doozerRestarter{all[0]}, other}
		filling := newGroup(ctx)
		for i, s := range all {
			t.columns = append(t.columns, s.name)
			filling.start(func(ctx context.Context) error {
				if err := clusters[i].fill(ctx, 0, files); err != nil {
					return fmt.Errorf("filling %s: %w", s.name, err)
				}
				return nil
			})
		}
		if err := filling.wait(); err != nil {
			return err
		}

		for range b.rounds {
			for _, step := range restartSteps(files) {
				for i, s := range all {
					if err := errors.Join(cacheFiles(s.dir), pauseFor(ctx, restTime)); err != nil {
						return err
					}
					took, err := step.measure(ctx, s, clusters[i], files, t.column(1+i))
					if err != nil {
						return fmt.Errorf("%s, %s: %w", step.row, s.name, err)
					}
					b.printProgress("%d files, %s, %s: %v", files, s.name, step.row, took)
				}
			}
		}
		return nil
	}
}

// cacheFiles reads the files below a folder into the page cache. Some machines evict idle pages, and
// a start would then measure the disk in some rounds.
func cacheFiles(dir string) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			var f *os.File
			if f, err = os.Open(path); err == nil {
				defer f.Close()
				_, err = io.Copy(io.Discard, f)
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // a running node has deleted it
			return nil
		}
		return err
	})
}

// restartStep stops the first nodes of a cluster, and starts them again.
type restartStep struct {
	row      string
	bytesRow string // "": bytes are not measured
	nodes    int
	withStop bool // the time includes the stop
	kill     bool // they are not stopped in good order
	missed   int  // files that are written while the nodes are down
}

// restartSteps returns the steps of a round, for a cluster with so many files.
func restartSteps(files int) []restartStep {
	return []restartStep{
		{row: restartRow, bytesRow: restartBytesRow, nodes: 1, withStop: true},
		{row: missedRow, bytesRow: missedBytesRow, nodes: 1, missed: min(missedFiles, files)},
		{row: startAllRow, nodes: 3},
		{row: recoveryRow, nodes: 3, kill: true},
	}
}

// restTime comes before each step, so that the step before has no work left for the processors.
const restTime = 2 * time.Second

// measure does the step on the system s, whose restarter is c, and checks the number of files.
func (r restartStep) measure(
	ctx context.Context, s *system, c restarter, files int, add record,
) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, restartTime)
	defer cancel()

	begun, signal := time.Now(), syscall.SIGTERM
	if r.kill {
		signal = syscall.SIGKILL
	}
	if err := endNodes(ctx, s.procs[:r.nodes], signal); err != nil {
		return 0, err
	}
	if r.missed > 0 {
		if err := c.fill(ctx, r.nodes, r.missed); err != nil {
			return 0, err
		}
	}
	if !r.withStop {
		begun = time.Now()
	}
	for node := range r.nodes {
		if err := s.startAgain(node); err != nil {
			return 0, err
		}
	}
	if err := c.awaitNodes(ctx, r.nodes); err != nil {
		return 0, err
	}
	took := time.Since(begun)
	add(r.row, took.Seconds())

	if r.bytesRow != "" {
		bytes, err := c.fetched(ctx)
		if err != nil {
			return 0, err
		}
		add(r.bytesRow, bytes/1e3)
	}
	return took, checkCount(ctx, c, files)
}

// checkCount returns an error unless the first node has so many files.
func checkCount(ctx context.Context, c restarter, files int) error {
	has, err := c.count(ctx)
	if err == nil && has != int64(files) {
		err = fmt.Errorf("%w: the node has %d of %d files", errWrong, has, files)
	}
	return err
}

// doozerRestarter is a restarter for nodes with journals.
type doozerRestarter struct{ *system }

func (s doozerRestarter) fill(ctx context.Context, node, files int) error {
	return fillTree(ctx, s.addrs[node], files)
}

func (s doozerRestarter) awaitNodes(ctx context.Context, nodes int) (err error) {
	for i := 0; i < nodes && err == nil; i++ {
		err = awaitRestarted(ctx, s.procs[i])
	}
	return err
}

func (s doozerRestarter) count(ctx context.Context) (int64, error) {
	c, err := client.Config{Pinned: true}.Dial(ctx, s.addrs[0])
	if err != nil {
		return 0, err
	}
	defer c.Close()
	files, _, err := c.Stat(ctx, "/large")
	return int64(files), err
}

// fetched reads the log of the node.
func (s doozerRestarter) fetched(context.Context) (float64, error) {
	return sumNumbers(`attached .*bytes=(\d+)`, s.procs[0].Stderr.String())
}

// etcdRestarter is a restarter for members of etcd.
type etcdRestarter struct{ *system }

// keysPerWrite is below etcd's limit for a transaction.
const keysPerWrite = 125

func (s etcdRestarter) fill(ctx context.Context, node, files int) error {
	c, err := newEtcdClient(s.addrs[node])
	if err != nil {
		return err
	}
	defer c.Close()

	for first := 0; first < files; first += keysPerWrite {
		var puts []clientv3.Op
		for n := range keysPerWrite {
			value := make([]byte, largeValue)
			rand.Read(value)
			puts = append(puts, clientv3.OpPut(fmt.Sprint("/large/", first+n), string(value)))
		}
		if err := commitToEtcd(ctx, c, puts...); err != nil {
			return err
		}
	}
	return nil
}

// commitToEtcd repeats a transaction until it succeeds. etcd fails requests while it elects a
// leader.
func commitToEtcd(ctx context.Context, c *clientv3.Client, ops ...clientv3.Op) error {
	for {
		_, err := c.Txn(ctx).Then(ops...).Commit()
		if err == nil {
			return nil
		}
		if ended := pauseFor(ctx, retryAfter); ended != nil {
			return errors.Join(err, ended)
		}
	}
}

func (s etcdRestarter) awaitNodes(ctx context.Context, nodes int) error {
	for i, p := range s.procs[:nodes] {
		if err := p.Await(ctx, "it is ready", func() bool { return p.Stdout.String() != "" }); err != nil {
			return err
		}
		c, err := newEtcdClient(s.addrs[i])
		if err != nil {
			return err
		}
		err = commitToEtcd(ctx, c, clientv3.OpPut("/restarted", ""))
		c.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

func (s etcdRestarter) count(ctx context.Context) (int64, error) {
	c, err := newEtcdClient(s.addrs[0])
	if err != nil {
		return 0, err
	}
	defer c.Close()
	got, err := c.Get(ctx, "/large/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return 0, err
	}
	return got.Count, nil
}

// fetched reads the metrics of the member.
func (s etcdRestarter) fetched(ctx context.Context) (float64, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.addrs[0]+"/metrics", nil)
	if err != nil {
		return 0, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	metrics, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err
	}
	return sumNumbers(`(?m)^etcd_network_peer_received_bytes_total\S* (\S+)$`, string(metrics))
}

// sumNumbers adds up the first group of all matches of a pattern. There has to be a match.
func sumNumbers(pattern, text string) (sum float64, err error) {
	matches := regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1)
	if matches == nil {
		return 0, fmt.Errorf("no line matches %s", pattern)
	}
	for _, m := range matches {
		n, err := strconv.ParseFloat(m[1], 64)
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}
