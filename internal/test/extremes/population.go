package extremes

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
)

// servicesDir has registered instances, which the user may read.
const servicesDir = "/services"

// population describes the files that a cluster has before its program.
type population struct {
	files, instances int // in Dir, and in servicesDir
	valueBytes       int // the size of the value of a file in Dir
	groups           int // the number of directories over which the files are spread, and of services
}

func (p population) String() string {
	return fmt.Sprintf("%d files of %d bytes and %d instances, in %d groups", p.files, p.valueBytes, p.instances, p.groups)
}

// pick chooses one of some values. A value that is listed twice is twice as likely.
func pick[T any](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }

// StartPopulated starts the cluster of a seed for RunCrowds. It has many files, and can have TLS and a journal. The
// test must be in virtual.Run.
func StartPopulated(t *testing.T, seed uint64) *Cluster {
	t.Helper()
	c := drawPopulated(t, seed)
	c.startNodes()
	c.addUsers(userRules(c.rules) + "read " + servicesDir + "/**\n")
	c.addUser(backupUser, "read /**\n")
	c.baseline = liveHeap()

	c.set(lightInbox, lightValue(0))
	c.set(lightOldFile, lightValue(0))
	c.lightRev = c.Nodes[0].Store.View().Rev()
	c.set(lightOldFile, lightValue(1))
	assert.Equal(t, nil, c.writeInstances())
	assert.Equal(t, nil, c.writeFiles('a', 0))
	c.census = c.takeCensus()
	c.firstRev = (c.lightRev + c.census.rev) / 2 // a short history no longer has it
	return c
}

func drawPopulated(t *testing.T, seed uint64) *Cluster {
	rng := rand.New(rand.NewPCG(seed, 1))
	memory := pick(rng, 16<<20, 16<<20, 16<<20, 16<<20, 16<<20, 16<<20, 16<<20, 32<<20)
	c := &Cluster{t: t, seed: seed, rng: rng, quota: memory / 2, rules: pick(rng, 1, 1, 1, 3, 99)}
	c.theme = pick(rng, everyday, everyday, everyday, everyday, mixed, largeValues, longPaths)
	c.setup = setup{
		members: pick(rng, 1, 1, 1, 1, 1, 1, 1, 3), hasTLS: rng.IntN(4) == 0, window: 16 << 10,
		clientMemory: memory, treeBytes: memory,
		historyBytes: pick(rng, shortHistory, memory/2), // a node's default is about half of the memory for clients
	}
	if c.members == 1 && rng.IntN(5) < 2 {
		c.journalTime = pick(rng, 5*time.Millisecond, 50*time.Millisecond)
		c.historyBytes = pick(rng, shortHistory, shortHistory, c.historyBytes)
	}

	const shortFile = entryBytes + 40
	size, p := memory/pick(rng, 32, 8, 3, 3), &c.population
	if rng.IntN(3) == 0 {
		size /= 2
		p.instances = size / shortFile
	}
	p.valueBytes, p.groups = pick(rng, 10, 10, 200, 2000, 100_000), pick(rng, 1, 20, 200)
	p.files = size / (shortFile + p.valueBytes)
	return c
}

// shortHistory is a size of the history that most populations exceed.
const shortHistory = 512 << 10

// writeFiles writes all files in Dir, with values of one letter. It spreads the writes over a time.
func (c *Cluster) writeFiles(letter byte, span time.Duration) error {
	p := c.population
	value := bytes.Repeat([]byte{letter}, p.valueBytes)
	return c.writeAll(p.files, min(500, max(200_000/p.valueBytes, 1)), span, func(i int) (string, []byte) {
		return fmt.Sprintf("%s/group-%d/file-%d", Dir, i%p.groups, i), value
	})
}

func (c *Cluster) writeInstances() error {
	return c.writeAll(c.population.instances, 500, 0, func(i int) (string, []byte) {
		return fmt.Sprintf("%s/s%d/host-%d", servicesDir, i%c.population.groups, i), fmt.Appendf(nil, "10.1.%d.%d:80", i/250, i%250+1)
	})
}

// writeAll writes some files as the administrator, in transactions with a number of steps.
func (c *Cluster) writeAll(files, steps int, span time.Duration, file func(i int) (path string, value []byte)) error {
	for first := 0; first < files; first += steps {
		var txn client.Txn
		for i := first; i < min(first+steps, files); i++ {
			path, value := file(i)
			txn.Set(path, client.Clobber, value)
		}
		if _, err := c.admin.Commit(c.t.Context(), &txn); err != nil {
			return err
		}
		time.Sleep(span * time.Duration(txn.Len()) / time.Duration(files))
	}
	return nil
}

// deleteFiles deletes everything in Dir with one transaction.
func (c *Cluster) deleteFiles() error {
	ctx := client.WithHolder(c.t.Context(), client.HolderStopped)
	_, err := c.admin.Commit(ctx, new(client.Txn).DelRange(client.Range{Dir: Dir}, client.Clobber))
	return err
}

// restoreFiles writes the population again, if the program has deleted much of it.
func (c *Cluster) restoreFiles() {
	if c.census = c.takeCensus(); len(c.census.files) > c.population.files/2 {
		return
	}
	assert.Equal(c.t, nil, c.deleteFiles())
	assert.Equal(c.t, nil, c.writeFiles('a', 0))
	c.census = c.takeCensus()
}
