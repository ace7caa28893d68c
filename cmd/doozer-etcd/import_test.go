package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/migrate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/test/kit/relay"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto/secure/securetest"
	"github.com/ha/doozer/store"
)

// importing is an import that runs.
type importing struct {
	stop  context.CancelFunc
	ended chan error
	out   bytes.Buffer
}

// startImport runs "doozer-etcd import" with flags. It waits long for etcd's answers.
func startImport(t *testing.T, flags ...string) *importing {
	t.Helper()
	return startImportWithin(t, patience, flags...)
}

// startImportWithin is startImport with another limit for etcd's answers; 0: the default.
func startImportWithin(t *testing.T, timeout time.Duration, flags ...string) *importing {
	t.Helper()
	opt := &options{migration: migrate.Config{Etcd: migrate.EtcdFlags{Timeout: timeout}}}
	assert.Equal(t, nil, opt.parseImport(flags))
	ctx, stop := context.WithCancel(patientContext(t))
	im := &importing{stop: stop, ended: make(chan error, 1)}
	go func() { im.ended <- importKeys(ctx, opt, &im.out, slog.New(slog.DiscardHandler)) }()
	return im
}

// importAll runs an import that ends by itself, and returns its output.
func importAll(t *testing.T, flags ...string) (string, error) {
	t.Helper()
	im := startImport(t, flags...)
	err := <-im.ended
	return im.out.String(), err
}

// pairKeys always get the same value, in one transaction.
var pairKeys = [2]string{"/pair/a", "/pair/b"}

// startWriters changes keys of an etcd at random until the test calls stop. They write in bursts:
// without pauses they would take all the CPU time that the import leaves.
func startWriters(t *testing.T, c *clientv3.Client, lease clientv3.LeaseID) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for seed := range 3 {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(uint64(seed), 24))
			for i := 0; ctx.Err() == nil; i++ {
				key, value := fmt.Sprintf("/some/%04d", r.IntN(3000)), fmt.Sprint(seed, ":", i)
				var err error
				switch r.IntN(6) {
				case 0:
					_, err = c.Delete(ctx, key)
				case 1:
					_, err = c.Delete(ctx, key, clientv3.WithRange(key+"~"))
				case 2:
					_, err = c.Put(ctx, key, value, clientv3.WithLease(lease))
				case 3:
					_, err = c.Txn(ctx).Then(clientv3.OpPut(pairKeys[0], value),
						clientv3.OpPut(pairKeys[1], value)).Commit()
				default:
					_, err = c.Put(ctx, key, value)
				}

				if err != nil && ctx.Err() == nil {
					t.Error(err)
					return
				}
				if i%10 == 9 {
					time.Sleep(100 * time.Millisecond)
				}
			}
		})
	}

	return func() {
		cancel()
		wg.Wait()
	}
}

// awaitImport waits until the cluster has all changes of etcd up to now. It checks that the cluster
// has no part of a transaction.
func awaitImport(t *testing.T, cluster *client.Client, source *clientv3.Client) {
	t.Helper()
	ctx := patientContext(t)
	now, err := source.Get(ctx, "x")
	assert.Equal(t, nil, err)
	for next := int64(1); ; {
		text, rev, err := cluster.Get(ctx, "/etcd/"+keyspace.ImportName)
		assert.Equal(t, nil, err)
		if rev < next { // there is none yet, or it has not changed
			_, err = cluster.Wait(ctx, "/etcd/"+keyspace.ImportName, next)
			assert.Equal(t, nil, err)
			continue
		}

		next = rev + 1
		var state migrate.ImportState
		assert.Equal(t, nil, json.Unmarshal(text, &state))
		if state.Copying {
			continue
		}

		var pair [2]string
		for i, key := range pairKeys {
			value, _, err := cluster.Get(ctx, keyspace.Dir("/etcd").Path(key), client.At(rev))
			assert.Equal(t, nil, err)
			pair[i] = string(value)
		}

		assert.Equal(t, pair[0], pair[1])
		if state.Revision >= now.Header.Revision {
			return
		}
	}
}

// allKeys returns the keys of a server with their values and leases.
func allKeys(t *testing.T, c *clientv3.Client) (all []string) {
	t.Helper()
	a, err := c.Get(patientContext(t), "", clientv3.WithPrefix())
	assert.Equal(t, nil, err)
	for _, kv := range a.Kvs {
		all = append(all, fmt.Sprintf("%q=%q %x", kv.Key, kv.Value, kv.Lease))
	}
	return all
}

// TestImport copies an etcd while programs write to it. Connections are lost, etcd compacts its
// history, and the import is started several times. At the end, both sides must be equal.
func TestImport(t *testing.T) {
	t.Parallel()
	ctx, etcd, node := patientContext(t), startEtcd(t), startNode(t)
	toEtcd, toNode := relay.To(t, etcd), relay.To(t, node)
	source, target := dialClient(t, etcd), dialClient(t, startServer(t, node))
	cluster, err := client.Dial(ctx, node)
	assert.Equal(t, nil, err)
	defer cluster.Close()
	lease, err := source.Grant(ctx, 1000)
	assert.Equal(t, nil, err)
	for i := range 25 { // several pages of etcd, and several transactions
		var puts []clientv3.Op
		for k := range 100 {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("/fixed/%02d/%02d\x00\xff", i, k), strings.Repeat("x", i*k)))
		}
		_, err := source.Txn(ctx).Then(puts...).Commit()
		assert.Equal(t, nil, err)
	}
	stopWriters := startWriters(t, source, lease.ID)
	flags := []string{"-a", toNode.Addr(), "-endpoints", toEtcd.Addr()}

	first := startImport(t, flags...)
	awaitImport(t, cluster, source)
	toEtcd.Disconnect()
	awaitImport(t, cluster, source)
	toNode.Disconnect()
	awaitImport(t, cluster, source)
	_, err = target.Put(ctx, "/x", "")
	assert.Equal(t, codes.Unavailable, status.Code(err))
	_, err = target.Txn(ctx).Then(clientv3.OpGet("/x")).Commit()
	assert.Equal(t, nil, err)
	first.stop()
	assert.Equal(t, nil, <-first.ended)

	now, err := source.Put(ctx, "/last", "x")
	assert.Equal(t, nil, err)
	_, err = source.Compact(ctx, now.Header.Revision)
	assert.Equal(t, nil, err)
	_, err = importAll(t, flags...)
	assert.T(t, errors.Is(err, migrate.ErrForgotten), err)
	second := startImport(t, append(flags, "-replace")...)
	awaitImport(t, cluster, source)
	third := startImport(t, flags...) // while the second one writes
	assert.Equal(t, migrate.ErrTakenOver, <-second.ended)
	awaitImport(t, cluster, source)

	stopWriters()
	out, err := importAll(t, append(flags, "-finish")...)
	assert.Equal(t, nil, err)
	assert.T(t, strings.HasPrefix(out, "both sides are equal: "), out)
	assert.Equal(t, migrate.ErrTakenOver, <-third.ended)
	assert.Equal(t, allKeys(t, source), allKeys(t, target))
	list, err := target.Get(ctx, "/some/", clientv3.WithPrefix())
	assert.Equal(t, nil, err)
	// as programs do after they have read all keys
	events := target.Watch(ctx, "/x", clientv3.WithRev(list.Header.Revision+1))
	for err = keyspace.ErrImporting; status.Code(err) == codes.Unavailable && ctx.Err() == nil; {
		// the server learns of the end soon
		_, err = target.Put(ctx, "/x", "")
	}
	assert.Equal(t, nil, err)
	next := <-events
	assert.T(t, next.Err() == nil && string(next.Events[0].Kv.Key) == "/x", next)
	stored := <-target.Watch(ctx, "/some/", clientv3.WithPrefix(), clientv3.WithRev(now.Header.Revision))
	assert.Equal(t, rpctypes.ErrCompacted, stored.Err())
	copied, err := target.TimeToLive(ctx, lease.ID)
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(1000), copied.GrantedTTL)
}

// TestImportKeepsKeys refuses to replace keys without -replace, and writes nothing if a key does
// not fit.
func TestImportKeepsKeys(t *testing.T) {
	t.Parallel()
	ctx, etcd, node := patientContext(t), startEtcd(t), startNode(t)
	source, target := dialClient(t, etcd), dialClient(t, startServer(t, node))
	flags := []string{"-a", node, "-endpoints", "http://" + etcd, "-finish"}
	for _, c := range []*clientv3.Client{source, target} {
		_, err := c.Put(ctx, "/a", fmt.Sprintf("%p", c))
		assert.Equal(t, nil, err)
	}
	_, err := target.Put(ctx, "/b", "old")
	assert.Equal(t, nil, err)
	before := allKeys(t, target)
	_, err = importAll(t, flags...)
	assert.T(t, errors.Is(err, migrate.ErrNotEmpty), err)

	for _, letter := range []string{"k", "l"} {
		_, err = source.Put(ctx, strings.Repeat(letter, store.MaxPath), "")
		assert.Equal(t, nil, err)
	}
	out, err := importAll(t, append(flags, "-replace")...)
	assert.T(t, errors.Is(err, migrate.ErrUnfit), err)
	assert.T(t, strings.Count(out, "does not fit: ") == 2 && strings.Contains(out, `lll": the key has 4096 bytes`), out)
	assert.Equal(t, before, allKeys(t, target))
	cluster, err := client.Dial(ctx, node)
	assert.Equal(t, nil, err)
	defer cluster.Close()
	_, rev, err := cluster.Get(ctx, "/etcd/"+keyspace.ImportName)
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(client.Missing), rev, "clients cannot write")

	_, err = source.Delete(ctx, "k", clientv3.WithRange("m"))
	assert.Equal(t, nil, err)
	out, err = importAll(t, append(flags, "-replace", "-dry-run")...)
	assert.Equal(t, nil, err)
	assert.Equal(t, "1 key in the source, 0 with a lease: 0 to add, 1 to change, 1 to delete\n", out)
	assert.Equal(t, before, allKeys(t, target))
	_, err = importAll(t, append(flags, "-replace")...)
	assert.Equal(t, nil, err)
	assert.Equal(t, allKeys(t, source), allKeys(t, target))
}

// startTwins starts two etcds with the same cluster ID: those of the same settings, on different
// machines, have that.
func startTwins(t *testing.T) (addrs [2]string) {
	t.Helper()
	peer, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	for i := range addrs {
		addrs[i] = startEtcd(t, "--initial-advertise-peer-urls",
			"http://"+peer, "--initial-cluster", "default=http://"+peer)
	}
	return addrs
}

// TestImportFromTwin checks that no import continues the one of another etcd with the same cluster
// ID.
func TestImportFromTwin(t *testing.T) {
	t.Parallel()
	ctx, etcds, node := patientContext(t), startTwins(t), startNode(t)
	first, twin := dialClient(t, etcds[0]), dialClient(t, etcds[1])
	cluster, err := client.Dial(ctx, node)
	assert.Equal(t, nil, err)
	defer cluster.Close()
	put := func(c *clientv3.Client, key, value string) {
		t.Helper()
		_, err := c.Put(ctx, key, value)
		assert.Equal(t, nil, err)
	}
	for i := range 5 {
		put(first, "/a", fmt.Sprint(i))
	}
	way := relay.To(t, etcds[0])
	running := startImport(t, "-a", node, "-endpoints", way.Addr())
	awaitImport(t, cluster, first)
	way.MoveTo(etcds[1])
	err = <-running.ended
	assert.T(t, errors.Is(err, migrate.ErrOther) && strings.Contains(err.Error(), "the source is at revision 1"), err)

	fromTwin := []string{"-a", node, "-endpoints", etcds[1], "-finish"}
	_, err = importAll(t, fromTwin...)
	assert.T(t, errors.Is(err, migrate.ErrOther), err)
	for i := range 10 {
		put(twin, "/b", fmt.Sprint(i))
	}
	_, err = importAll(t, fromTwin...)
	assert.T(t, errors.Is(err, migrate.ErrOther) && strings.Contains(err.Error(), `"/a"`), err)

	target := dialClient(t, startServer(t, node))
	assert.Equal(t, []string{`"/a"="4" 0`}, allKeys(t, target))
	_, err = importAll(t, "-a", node, "-endpoints", etcds[0], "-finish")
	assert.Equal(t, nil, err)
	_, err = importAll(t, append(fromTwin, "-replace")...)
	assert.Equal(t, nil, err)
	assert.Equal(t, allKeys(t, twin), allKeys(t, target))
}

// endingLease gives etcd's answers for a lease at its end, which a real lease passes too quickly.
type endingLease struct {
	clientv3.Lease

	// hasEnded makes the answers say that the lease has ended, while its keys are still there.
	// Otherwise the lease stays in its last second.
	hasEnded bool
	id       clientv3.LeaseID
	lists    int // that were asked for
}

func (l *endingLease) TimeToLive(
	ctx context.Context,
	id clientv3.LeaseID,
	opts ...clientv3.LeaseOption,
) (*clientv3.LeaseTimeToLiveResponse, error) {
	a, err := l.Lease.TimeToLive(ctx, id, opts...)
	if err != nil {
		return nil, err
	}
	a.TTL = 0
	if l.hasEnded {
		a.TTL, a.GrantedTTL = -1, 0
	}
	return a, nil
}

// Leases deletes the keys of a lease that has ended, but late: the first comparison of an import
// copies the keys, and the second one finds no difference.
func (l *endingLease) Leases(ctx context.Context) (*clientv3.LeaseLeasesResponse, error) {
	l.lists++
	if l.hasEnded && l.lists == 3 {
		if _, err := l.Revoke(ctx, l.id); err != nil {
			return nil, err
		}
	}
	return l.Lease.Leases(ctx)
}

// TestImportWhileLeaseEnds finishes an import when a lease is about to end, and when it has just
// ended. Its key must not stay without the lease.
func TestImportWhileLeaseEnds(t *testing.T) {
	t.Parallel()
	for name, hasEnded := range map[string]bool{"last second": false, "ended": true} {
		t.Run(name, func(t *testing.T) {
			ctx, etcd, node := patientContext(t), startEtcd(t), startNode(t)
			source, target := dialClient(t, etcd), dialClient(t, startServer(t, node))
			lease, err := source.Grant(ctx, 1000)
			assert.Equal(t, nil, err)
			_, err = source.Put(ctx, "/lock", "x", clientv3.WithLease(lease.ID))
			assert.Equal(t, nil, err)
			want := allKeys(t, source)
			if hasEnded {
				want = nil
			}

			finishImportWith(t, etcd, node, &endingLease{Lease: source.Lease, id: lease.ID, hasEnded: hasEnded})
			assert.Equal(t, want, allKeys(t, target))
		})
	}
}

// finishImportWith runs an import with -finish, which asks leases for the leases of etcd.
func finishImportWith(t *testing.T, etcd, node string, leases clientv3.Lease) {
	t.Helper()
	ctx := patientContext(t)
	opt := &options{migration: migrate.Config{Etcd: migrate.EtcdFlags{Timeout: patience}}}
	assert.Equal(t, nil, opt.parseImport([]string{"-a", node, "-endpoints", etcd, "-finish"}))
	source, err := migrate.DialEtcd(ctx, opt.migration.Etcd, "")
	assert.Equal(t, nil, err)
	defer source.Close()
	defer source.Lease.Close()
	source.Lease = leases
	cluster, err := client.Config{Patient: true}.Dial(ctx, node)
	assert.Equal(t, nil, err)
	defer cluster.Close()

	keys := &keyspace.Store{Client: cluster, Dir: keyspace.Dir(opt.dir)}
	assert.Equal(t, nil, migrate.Import(ctx, opt.migration, source, keys, io.Discard, slog.New(slog.DiscardHandler)))
}

// TestImportSnapshot copies the file of "etcdctl snapshot save", and refuses a damaged one.
func TestImportSnapshot(t *testing.T) {
	t.Parallel()
	testenv.NeedsTool(t, "etcdctl")
	ctx, etcd, node := patientContext(t), startEtcd(t), startNode(t)
	source, target := dialClient(t, etcd), dialClient(t, startServer(t, node))
	lease, err := source.Grant(ctx, 500)
	assert.Equal(t, nil, err)
	stopWriters := startWriters(t, source, lease.ID)
	for i := range 300 {
		_, err := source.Put(ctx, fmt.Sprint("/n/", i), fmt.Sprint(i))
		assert.Equal(t, nil, err)
	}
	stopWriters()
	file := filepath.Join(t.TempDir(), "snap.db")
	runScript(t, etcd, "etcdctl snapshot save "+file)
	_, err = importAll(t, "-a", node, "-snapshot", file)
	assert.Equal(t, nil, err)
	assert.Equal(t, allKeys(t, source), allKeys(t, target))

	content, err := os.ReadFile(file)
	assert.Equal(t, nil, err)
	content[len(content)/2] ^= 1
	assert.Equal(t, nil, os.WriteFile(file, content, 0o600))
	_, err = importAll(t, "-a", node, "-dir", "/other", "-snapshot", file)
	assert.T(t, err != nil && strings.Contains(err.Error(), "its hash is wrong"), err)
	_, err = importAll(t, "-a", node, "-dir", "/other", "-snapshot", "/dev/null")
	assert.T(t, err != nil && strings.Contains(err.Error(), "it has no hash"), err)
}

// TestWrongImportFlags checks that wrong settings are reported before anything is read.
func TestWrongImportFlags(t *testing.T) {
	for _, flags := range [][]string{
		{},
		{"-endpoints", "x", "-snapshot", "y"},
		{"-x"},
		{"-endpoints", "x", "more"},
		{"-endpoints", "x", "-dir", "/ctl"},
	} {
		var errs bytes.Buffer
		assert.Equal(t, cli.ExitUsage, run(t.Context(), append([]string{importVerb}, flags...), nil, &errs), flags)
		assert.T(t, strings.HasPrefix(errs.String(), "doozer-etcd import: "), flags, errs.String())
	}
}

// TestImportFromNowhere gives up when nothing answers.
func TestImportFromNowhere(t *testing.T) {
	t.Parallel()
	free, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	err = <-startImportWithin(t, time.Second, "-a", free, "-endpoints", free).ended
	assert.T(t, err != nil && strings.Contains(err.Error(), "etcd at "+free), err)
}

// TestImportByTLS copies the keys of a doozer-etcd that requires certificates. So an import also
// copies one cluster to another.
func TestImportByTLS(t *testing.T) {
	t.Parallel()
	from, to := startNode(t), startNode(t)
	ca := securetest.New(t, "ca")
	addr, _ := startWith(t, from, &options{dir: "/etcd", server: serverFilesOf(ca.Node(t), ca.File())})
	source, target := dialClient(t, startServer(t, from)), dialClient(t, startServer(t, to))
	_, err := source.Put(patientContext(t), "/a", "1")
	assert.Equal(t, nil, err)
	own := ca.Client(t)
	flags := []string{"-a", to, "-endpoints", "https://" + addr, "-finish", "-cacert", own.CA}
	err = <-startImportWithin(t, 0, flags...).ended
	assert.T(t, err != nil, "the import needs no certificate")
	_, err = importAll(t, append(flags, "-cert", own.Cert, "-key", own.Key)...)
	assert.Equal(t, nil, err)
	assert.Equal(t, allKeys(t, source), allKeys(t, target))
}

// TestImportAsUser copies an etcd that requires a password.
func TestImportAsUser(t *testing.T) {
	testenv.NeedsTool(t, "etcdctl")
	etcd, node := startEtcd(t), startNode(t)
	runScript(t, etcd,
		"etcdctl put /a 1; etcdctl user add root:secret; etcdctl user grant-role root root; etcdctl auth enable")
	flags := []string{"-a", node, "-endpoints", etcd, "-finish"}
	_, err := importAll(t, flags...)
	assert.T(t, errors.Is(err, rpctypes.ErrUserEmpty), err)
	t.Setenv(migrate.PasswordVariable, "wrong")
	_, err = importAll(t, append(flags, "-user", "root")...)
	assert.T(t, errors.Is(err, rpctypes.ErrAuthFailed), err)
	t.Setenv(migrate.PasswordVariable, "secret")
	out, err := importAll(t, append(flags, "-user", "root", "-public")...)
	assert.Equal(t, nil, err)
	assert.T(t, strings.HasPrefix(out, "the keys are copied, but no users or roles: 1 key, "), out)
}
