package extremes

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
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
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer"
)

// The restricted user, and the cluster's secret.
const (
	Dir         = "/app" // the user's directory, which has the quota
	User        = "app"
	Secret      = "the-secret-of-the-users"
	AdminSecret = "the-secret-of-the-cluster"
)

// The limits of each node. They are small, so that a program reaches them within milliseconds.
const (
	clientMemory = 8 << 20
	bufferBytes  = 5 << 20
	historyBytes = 1 << 20
	logBytes     = 1 << 20
	treeBytes    = 32 << 20
	lease        = 2 * time.Second
)

// heldLock is the lock that the bystander holds.
const heldLock = "/locks/held"

// Cluster is the nodes of one seed, with a restricted user and a bystander.
type Cluster struct {
	Nodes   []*memcluster.Node
	Secrets *access.Secrets
	// OtherMemory is the heap that other servers in the process, such as a gateway, may keep for the user.
	OtherMemory int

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

	census       census // the tree after the latest batch
	batches      int
	largestWrite int // the highest Source.weight in a batch that has enlarged Dir
	baseline     int // the heap before the program
}

// drawCluster draws the settings of a seed.
func drawCluster(t *testing.T, seed uint64) (c *Cluster, members int) {
	c = &Cluster{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 0))}
	members = []int{1, 1, 1, 1, 1, 3}[c.rng.IntN(6)]
	c.quota = []int{400_000, 4_000_000}[c.rng.IntN(2)]
	c.theme = []theme{mixed, smallFiles, largeValues, longPaths}[c.rng.IntN(4)]
	if c.theme == largeValues { // an answer has to exceed the network's buffers
		c.quota = 4_000_000
	}
	c.rules = []int{1, 1, 1, 1, 1, 3, 3, 100}[c.rng.IntN(8)]
	return c, members
}

// Start starts the cluster of a seed. The test must be in virtual.Run.
func Start(t *testing.T, seed uint64) *Cluster {
	t.Helper()
	c, members := drawCluster(t, seed)
	var err error
	c.Secrets, err = access.New(AdminSecret, "the-secret-for-reads")
	assert.Equal(t, nil, err)
	c.Nodes = memcluster.Start(t, members, peer.Config{
		Secrets: c.Secrets, MaxBytes: treeBytes, HistoryBytes: historyBytes, LogBytes: logBytes,
		Limits: api.LimitsConfig{Buffers: bufferBytes, Memory: clientMemory},
	})

	c.admin = c.dialClient(AdminSecret)
	c.addUser(User, userRules(c.rules))
	c.addUser("bystander", "write /locks/**\n")
	c.set("/ctl/quota"+Dir, strconv.Itoa(c.quota))
	time.Sleep(time.Second) // the nodes raise the tree's format, and count the directory

	c.beginOwnSession()
	other, err := c.dialClient("bystander:" + Secret).NewSession(t.Context())
	assert.Equal(t, nil, err)
	c.lock, err = other.Lock(t.Context(), heldLock)
	assert.Equal(t, nil, err)
	c.otherSession = other.Name()
	c.resetFiles()
	c.firstRev = c.census.rev
	return c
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
	return client.Config{Secret: secret, SessionLease: lease, DialContext: virtual.Dialer(c.t), Log: slog.New(slog.DiscardHandler)}
}

func (c *Cluster) dialClient(secret string) *client.Client {
	db, err := c.clientConfig(secret).Dial(c.t.Context(), c.Nodes[0].Addr)
	assert.Equal(c.t, nil, err)
	c.t.Cleanup(func() { db.Close() })
	return db
}

// Dial connects to an address in the test's network.
func (c *Cluster) Dial(addr string) (net.Conn, error) {
	return virtual.Network(c.t).Dial(c.t.Context(), addr)
}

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
