package main

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// The table "values" has the speed and the memory of secure clusters with values of kilobytes.
// values_kubernetes.go has its last load.

const (
	valueWriters  = 16
	filesOfWriter = 4
	fillKeys      = 30_000
	fillSize      = 3000
	memoryRest    = 10 * time.Second // between the two readings of the memory
	valuesTime    = 10 * time.Minute // limits a load, for one system and round
)

// The rows of the table, or their beginnings and ends.
const (
	fillCPURow   = "a fill with 30,000 keys of 3 kB: CPU, s"
	afterFill    = "memory after the fill"
	afterReads   = "memory after reading all keys at each member"
	underKube    = "memory under kube-apiserver"
	atOnceSuffix = ", MB"
	restedSuffix = ", 10 s later, MB"
)

// valueSize is a size of values, and the goal for Doozer's rate relative to etcd's.
type valueSize struct {
	part, label string
	bytes       int
	lead        float64
}

func valueSizes() []valueSize {
	return []valueSize{{"3kb", "3 kB", 3000, 3}, {"100kb", "100 kB", 100_000, 1.5}, {"1mb", "1 MB", 1_000_000, 1.2}}
}

func (v valueSize) rateRow() string {
	return fmt.Sprintf("writes of %s per second, %d concurrent", v.label, valueWriters)
}

func valuesGoals() (goals []goal) {
	for _, size := range valueSizes() {
		goals = append(goals, goal{row: size.rateRow(), to: 2, least: size.lead})
	}
	return append(goals, goal{row: fillCPURow, to: 2, most: 1},
		goal{row: afterFill + atOnceSuffix, to: 2, most: 1}, goal{row: afterFill + restedSuffix, to: 2, most: 1},
		goal{row: afterReads + atOnceSuffix, to: 2, most: 1}, goal{row: afterReads + restedSuffix, to: 2, most: 1},
		goal{row: underKube + atOnceSuffix, to: 2, most: 1.2}, goal{row: underKube + restedSuffix, to: 2, most: 1.2})
}

// valuesLoad is a part of the table.
type valuesLoad struct {
	part    string
	doozer  func(build) starter
	measure func(ctx context.Context, s *system, add record) error
}

func (b *bench) valuesSection() section {
	s := section{name: valuesSection, peers: true, title: secureTitle, goals: valuesGoals()}
	var loads []valuesLoad
	for _, size := range valueSizes() {
		loads = append(loads, valuesLoad{size.part, func(b build) starter { return b.shipped() },
			func(ctx context.Context, s *system, add record) error {
				got, err := s.writeValues(ctx, size.bytes, b.round/2, 2*b.round)
				add(size.rateRow(), got.rate)
				add("writes of "+size.label+": CPU for each byte and node, ns", got.cpu*1e3/float64(size.bytes*len(s.procs)))
				return err
			}})
	}
	loads = append(loads,
		valuesLoad{"fill", func(b build) starter { return b.startGateways }, measureFill},
		valuesLoad{"kubernetes", build.forKubernetes, measureKubernetes})
	for _, l := range loads {
		s.parts = append(s.parts, l.part)
	}
	s.measure = func(ctx context.Context, t *table) error { return b.compareValues(ctx, t, loads) }
	return s
}

// compareValues measures each load on a new cluster, while no other one runs.
func (b *bench) compareValues(ctx context.Context, t *table, loads []valuesLoad) error {
	t.columns, t.counted = append(t.columns, b.name), true
	if !b.alone {
		t.columns = append(t.columns, rival(b, etcdColumn, b.old.name))
	}
	for round := range b.rounds {
		for _, l := range loads {
			if !b.only.selects(l.part) {
				continue
			}
			starters := []starter{l.doozer(b.build), rival(b, startSecureEtcd, l.doozer(b.old))}
			for i, name := range t.columns[1:] {
				err := l.run(ctx, b.disk, starters[i], func(row string, value float64) {
					b.printProgress("round %d, %s: %s: %s", round+1, name, row, formatFigure(value))
					t.add(row, 1+i, value)
				})
				if err != nil {
					return fmt.Errorf("%s, %s: %w", name, l.part, err)
				}
			}
		}
	}
	return nil
}

func (l valuesLoad) run(ctx context.Context, folder string, start starter, add record) error {
	ctx, cancel := context.WithTimeout(ctx, valuesTime)
	defer cancel()
	all, err := startSystems(ctx, folder, start)
	if err != nil {
		return err
	}
	defer all.kill()
	return l.measure(ctx, all[0], add)
}

// randomize overwrites a value with incompressible bytes that depend only on the seed, and returns
// it. AES takes less of the shared cores than a random number generator.
func randomize(value []byte, seed int) []byte {
	var key, counter [aes.BlockSize]byte
	binary.BigEndian.PutUint64(key[:], uint64(seed))
	block, _ := aes.NewCipher(key[:]) // the key has a valid size
	clear(value)
	cipher.NewCTR(block, counter[:]).XORKeyStream(value, value)
	return value
}

// writers has a connection to each node. Writer w makes the writes whose number is w modulo
// valueWriters, so each file has one writer, and its last value is known.
type writers struct {
	conns []libraryClient
	size  int
	last  []int // for each file, the number of its last write plus 1
}

// newWriters connects. The number of files must be a multiple of valueWriters.
func (s *system) newWriters(ctx context.Context, size, files int) (*writers, error) {
	w := &writers{size: size, last: make([]int, files)}
	for _, addr := range s.addrs {
		c, err := s.dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		w.conns, s.clients = append(w.conns, c), append(s.clients, c)
	}
	return w, nil
}

// write writes the files in turn. After each answer, a writer asks whether to make its next write.
func (w *writers) write(ctx context.Context, continues func(next int) bool) error {
	g := newGroup(ctx)
	for first := range valueWriters {
		g.start(func(ctx context.Context) error {
			c, value := w.conns[first%len(w.conns)], make([]byte, w.size)
			for n := first; n == first || continues(n); n += valueWriters {
				file := n % len(w.last)
				if err := c.set(ctx, filePath(file), randomize(value, n)); err != nil {
					return fmt.Errorf("write %s: %w", filePath(file), err)
				}
				w.last[file] = n + 1
			}
			return nil
		})
	}
	return g.wait()
}

// check reads each file, and compares it with its last write.
func (w *writers) check(ctx context.Context) error {
	return forEach(ctx, len(w.last), func(file int) error {
		if w.last[file] == 0 {
			return nil
		}
		got, err := w.conns[file%len(w.conns)].get(ctx, filePath(file))
		if err == nil && !bytes.Equal(got, randomize(make([]byte, w.size), w.last[file]-1)) {
			err = fmt.Errorf("%w: %s lacks its last value", errWrong, filePath(file))
		}
		return err
	})
}

// writeValues returns the rate of writes in a span after a warm-up, and the processor time for each.
func (s *system) writeValues(ctx context.Context, size int, warm, span time.Duration) (sample, error) {
	w, err := s.newWriters(ctx, size, valueWriters*filesOfWriter)
	if err != nil {
		return sample{}, err
	}
	var answers, counted atomic.Int64
	before, begin := s.cpuTime(), time.Now().Add(warm)
	err = w.write(ctx, func(int) bool {
		answers.Add(1)
		at := time.Since(begin)
		if at >= 0 && at < span {
			counted.Add(1)
		}
		return at < span
	})
	if err != nil {
		return sample{}, err
	}
	cpu := inMicros(s.cpuTime()-before) / float64(answers.Load())
	return sample{rate: float64(counted.Load()) / span.Seconds(), cpu: cpu}, w.check(ctx)
}

func measureFill(ctx context.Context, s *system, add record) error {
	w, err := s.newWriters(ctx, fillSize, fillKeys)
	if err != nil {
		return err
	}
	before, begun := s.readUsage(), time.Now()
	if err := w.write(ctx, func(next int) bool { return next < fillKeys }); err != nil {
		return err
	}
	add("a fill with 30,000 keys of 3 kB: time, s", time.Since(begun).Seconds())
	s.readUsage().record(add, fillCPURow, func(role int, u usage) float64 { return (u.cpu - before[role].cpu).Seconds() })
	if err := s.recordMemory(ctx, afterFill, add); err != nil {
		return err
	}
	for _, c := range w.conns { // etcd's database is mapped, and becomes resident only as it is read
		if err := checkFill(ctx, c.(etcdClient)); err != nil {
			return err
		}
	}
	return s.recordMemory(ctx, afterReads, add)
}

// checkFill reads all keys of the fill in pages, as Kubernetes does, and compares their values.
func checkFill(ctx context.Context, c etcdClient) error {
	const page = 500
	want := make([]byte, fillSize)
	for first := 0; first < fillKeys; first += page {
		count := min(page, fillKeys-first)
		got, err := c.Get(ctx, filePath(first), clientv3.WithRange(filePath(first+count)))
		if err != nil {
			return fmt.Errorf("read from %s: %w", filePath(first), err)
		}
		for i := range count {
			if len(got.Kvs) != count || !bytes.Equal(got.Kvs[i].Value, randomize(want, first+i)) {
				return fmt.Errorf("%w: the page with %s differs from the fill", errWrong, filePath(first+i))
			}
		}
	}
	return nil
}

// recordMemory records the resident memory now, and after a rest.
func (s *system) recordMemory(ctx context.Context, row string, add record) error {
	megabytes := func(_ int, u usage) float64 { return float64(u.resident) / 1e6 }
	s.readUsage().record(add, row+atOnceSuffix, megabytes)
	if err := pauseFor(ctx, memoryRest); err != nil {
		return err
	}
	s.readUsage().record(add, row+restedSuffix, megabytes)
	_, err := s.residentMemory() // it fails if a node has ended, or if the kernel does not say
	return err
}

// The roles of a store's processes. etcd has only nodes.
const (
	nodeRole = iota
	journalRole
	gatewayRole
	roles
)

// usage is the sum over the processes of one role.
type usage struct {
	cpu      time.Duration
	resident int64
}

type usageByRole [roles]usage

// readUsage counts a process as 0 where the kernel does not say.
func (s *system) readUsage() (all usageByRole) {
	count := func(role, pid int) {
		cpu, _ := testcluster.CPUTime(pid)
		resident, _ := testcluster.ResidentMemory(pid)
		all[role].cpu += cpu
		all[role].resident += resident
	}
	for _, p := range s.procs {
		count(nodeRole, p.Cmd.Process.Pid)
		for _, child := range testcluster.Children(p.Cmd.Process.Pid) {
			program, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", child))
			if strings.HasSuffix(program, "/doozer-etcd") {
				count(gatewayRole, child)
			} else {
				count(journalRole, child)
			}
		}
	}
	return all
}

// record adds a row with the sum of a figure, and for Doozer a row for each role.
func (all usageByRole) record(add record, row string, figure func(role int, u usage) float64) {
	sum := 0.0
	for role, u := range all {
		sum += figure(role, u)
	}
	add(row, sum)
	if all[journalRole] == (usage{}) {
		return
	}
	for role, name := range [roles]string{"nodes", "journals", "gateways"} {
		add(row+": "+name, figure(role, all[role]))
	}
}
