package extremes

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// The restricted user, and the cluster's secret.
const (
	Dir         = "/app" // the user's directory, which has the quota
	User        = "app"
	Secret      = "the-secret-of-the-users"
	AdminSecret = "the-secret-of-the-cluster"
)

// The limits of each node, in addition to those in setup. They are small, so that a program reaches them within
// milliseconds.
const (
	bufferBytes = 5 << 20
	logBytes    = 1 << 20
	lease       = 2 * time.Second
)

// setup is the settings of a cluster that differ between seeds.
type setup struct {
	members                               int
	clientMemory, historyBytes, treeBytes int

	hasTLS      bool
	journalTime time.Duration // what a read of the journal takes; 0: there is no journal
	window      int           // the receive buffer of the test's connections; 0: the network's default
}

// The bystander is a light user. It holds heldLock, and has its files in lightDir.
const (
	bystander = "bystander"
	heldLock  = "/locks/held"
	lightDir  = "/light"
)

// Cluster is the nodes of one seed, with a restricted user and a bystander.
type Cluster struct {
	Nodes   []*memcluster.Node
	Secrets *access.Secrets
	// OtherMemory is the heap that other servers in the process, such as a gateway, may keep for the user.
	OtherMemory int
	// ChecksPeak makes Run check the peak of the heap during each batch, as CheckPeak does.
	ChecksPeak bool
	// Keys are the nodes' keys for TLS, or nil.
	Keys *secure.Keys

	setup
	authority string           // the file with the CA of Keys
	tls       *tls.Config      // for the test's connections, if there are Keys
	disk      *memdisk.Process // the disk with the journal, or nil
	httpAddr  string

	t     *testing.T
	seed  uint64
	rng   *rand.Rand
	theme theme
	quota int
	rules int // how many rules the user has

	admin                    *client.Client
	ownSession, otherSession string
	lock                     *client.Lock // of the bystander
	firstRev                 int64        // the revision before the program

	population population
	lightRev   int64 // the revision at which the light user's old file was written

	census       census // the tree after the latest batch
	batches      int
	largestWrite int // the highest Source.weight in a batch that has enlarged Dir
	baseline     int // the heap before the program
}

// drawCluster draws the settings of a seed.
func drawCluster(t *testing.T, seed uint64) *Cluster {
	c := &Cluster{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 0))}
	c.setup = setup{clientMemory: 8 << 20, historyBytes: 1 << 20, treeBytes: 32 << 20}
	c.members = []int{1, 1, 1, 1, 1, 3}[c.rng.IntN(6)]
	c.quota = []int{400_000, 4_000_000}[c.rng.IntN(2)]
	c.theme = []theme{mixed, smallFiles, largeValues, longPaths}[c.rng.IntN(4)]
	if c.theme == largeValues { // an answer has to exceed the network's buffers
		c.quota = 4_000_000
	}
	c.rules = []int{1, 1, 1, 1, 1, 3, 3, 100}[c.rng.IntN(8)]
	return c
}

// Start starts the cluster of a seed for Run. It has one file, no TLS and no journal. The test must be in
// virtual.Run.
func Start(t *testing.T, seed uint64) *Cluster {
	t.Helper()
	c := drawCluster(t, seed)
	c.startNodes()
	c.addUsers(userRules(c.rules))
	c.resetFiles()
	c.firstRev = c.census.rev
	return c
}

// startNodes starts the nodes of the cluster's setup.
func (c *Cluster) startNodes() {
	var err error
	c.Secrets, err = access.New(AdminSecret, "the-secret-for-reads")
	assert.Equal(c.t, nil, err)
	if c.hasTLS {
		c.issueKeys()
	}
	cfg := peer.Config{
		Secrets: c.Secrets, Keys: c.Keys,
		MaxBytes: int64(c.treeBytes), HistoryBytes: int64(c.historyBytes), LogBytes: logBytes,
		// The defaults of Requests and Spare depend on the machine's limit on open files. These are the highest ones.
		Limits: api.LimitsConfig{Buffers: bufferBytes, Memory: c.clientMemory, Requests: 1024, Spare: 256},
	}
	if c.journalTime > 0 {
		c.Nodes = []*memcluster.Node{c.startWithJournal(cfg)}
	} else {
		c.Nodes = memcluster.Start(c.t, c.members, cfg)
	}
}

// issueKeys makes a CA, and a certificate that all nodes share.
func (c *Cluster) issueKeys() {
	ca := securetest.New(c.t, "ca")
	var err error
	c.Keys, err = secure.Open(ca.Node(c.t))
	assert.Equal(c.t, nil, err)
	pem, err := os.ReadFile(ca.File())
	assert.Equal(c.t, nil, err)
	c.authority = ca.File()
	c.tls = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1", CurvePreferences: []tls.CurveID{tls.X25519}}
	c.tls.RootCAs.AppendCertsFromPEM(pem)
}

// addUsers adds the restricted user with its quota and a session, and the bystander with its lock.
func (c *Cluster) addUsers(rules string) {
	t := c.t
	c.admin = c.dialClient(AdminSecret)
	c.addUser(User, rules)
	c.addUser(bystander, "write /locks/**\nwrite "+lightDir+"/**\n")
	c.set("/ctl/quota"+Dir, strconv.Itoa(c.quota))
	time.Sleep(time.Second) // the nodes raise the tree's format, and count the directory

	c.beginOwnSession()
	other, err := c.dialClient(bystander + ":" + Secret).NewSession(t.Context())
	assert.Equal(t, nil, err)
	c.lock, err = other.Lock(t.Context(), heldLock)
	assert.Equal(t, nil, err)
	c.otherSession = other.Name()
}

func (c *Cluster) beginOwnSession() {
	own, err := c.dialClient(User + ":" + Secret).NewSession(c.t.Context())
	assert.Equal(c.t, nil, err)
	c.ownSession = own.Name()
}

// userRules returns n rules. All but the first one deny a few paths in the user's directory.
func userRules(n int) string {
	var rules strings.Builder
	fmt.Fprintf(&rules, "write %s/**\n", Dir)
	for i := 1; i < n; i++ {
		fmt.Fprintf(&rules, []string{"none %s/hidden-%d\n", "none %s/**/secret-%d\n"}[i%2], Dir, i)
	}
	return rules.String()
}

func (c *Cluster) addUser(name, rules string) {
	secret, err := rights.NewSecret("1", Secret)
	assert.Equal(c.t, nil, err)
	c.set(rights.FilePath(name), secret.String()+"\n"+rules)
}

func (c *Cluster) set(path, value string) {
	_, err := c.admin.Set(c.t.Context(), path, client.Clobber, []byte(value))
	assert.Equal(c.t, nil, err)
}

// resetFiles leaves a single file in the user's directory.
func (c *Cluster) resetFiles() {
	for _, f := range c.takeCensus().files {
		assert.Equal(c.t, nil, c.admin.Del(client.WithHolder(c.t.Context(), client.HolderStopped), f.path, client.Clobber))
	}
	c.set(Dir+"/file-1", strings.Repeat("x", c.quota/40))
	c.census = c.takeCensus()
}

func (c *Cluster) clientConfig(secret string) client.Config {
	return client.Config{
		Secret: secret, TLS: client.Files{CA: c.authority}, SessionLease: lease,
		DialContext: virtual.Dialer(c.t), Log: slog.New(slog.DiscardHandler),
	}
}

func (c *Cluster) dialClient(secret string) *client.Client {
	db, err := c.clientConfig(secret).Dial(c.t.Context(), c.Nodes[0].Addr)
	assert.Equal(c.t, nil, err)
	c.t.Cleanup(func() { db.Close() })
	return db
}

// Dial connects to an address in the test's network, with TLS if the nodes have it.
func (c *Cluster) Dial(addr string) (net.Conn, error) {
	nc, err := virtual.Network(c.t).Dial(c.t.Context(), addr)
	if err == nil && c.window > 0 {
		err = nc.(interface{ SetReadBuffer(int) error }).SetReadBuffer(c.window)
	}
	if err != nil || c.tls == nil {
		return nc, err
	}
	conn := tlsConn{tls.Client(nc, c.tls)}
	if err := conn.HandshakeContext(c.t.Context()); err != nil {
		return nil, errors.Join(err, nc.Close())
	}
	return conn, nil
}

// tlsConn closes without an alert, which would wait for a node that does not read.
type tlsConn struct{ *tls.Conn }

// Close implements net.Conn.
func (c tlsConn) Close() error { return c.NetConn().Close() }

// awaitQuiet waits until no more answers arrive, and no more writes are applied. It waits for a second at most.
func (c *Cluster) awaitQuiet(answers *Answers) {
	progress := func() [2]int64 { return [2]int64{answers.all.Load(), c.Nodes[0].Store.View().Rev()} }
	for range 100 {
		before := progress()
		if time.Sleep(10 * time.Millisecond); progress() == before {
			return
		}
	}
}
