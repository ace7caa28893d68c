package bootstrap

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/journal"
)

func once(cfg *Config) { cfg.Once = true }

func TestEmptyClusterNeedsEachPermit(t *testing.T) {
	all := newHosts(t, 3)
	seeds := (&Config{Attach: all.addrs()}).seeds()
	var nodes []*testNode
	dirs := make(map[string]string)
	for _, h := range all.list {
		expired := filepath.Join(h.dir, "may-bootstrap") // an empty file, as release 1.4.0 writes it
		must(t, os.WriteFile(expired, nil, 0o600))
		must(t, os.Chtimes(expired, time.Time{}, time.Now().Add(-permitLife-time.Minute)))
		nodes, dirs[h.addr] = append(nodes, h.start(once)), h.dir
	}
	for i, addr := range seeds { // the founder gets its permit first
		for _, n := range nodes {
			poll.Until(t, "it names the missing permits", func() bool {
				return n.waited("a decision: no node has data", "directory of "+strings.Join(seeds[i:], ", "))
			})
			assert.Equal(t, "", n.cluster())
		}
		must(t, os.Chtimes(filepath.Join(dirs[addr], PermitName), time.Time{}, time.Now()))
	}
	untilTogether(t, nodes...)
}

func TestNewDiskNeedsNoPermit(t *testing.T) {
	all := newHosts(t, 3)
	newest := writeJournals(all, all.lastTree(3), 2)
	all.list[2].dir = t.TempDir()
	_, err := journal.CreateID(all.list[2].dir, 0o600)
	must(t, err)
	v := untilTogether(t, all.list[2].start(once), all.list[0].start(once), all.list[1].start(once))
	assert.Equal(t, newest, valueOf(v, "/user"))
}
