package manual_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/dustin/go-humanize"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// The tables of limits have the same values as the code, where other packages can see them. The
// label of a row ends with the name of its constant, and the next cell begins with the value.
func TestLimitsAreDocumented(t *testing.T) {
	number := func(n int) string { return humanize.Comma(int64(n)) }
	size := func(n int) string { return strings.Replace(humanize.IBytes(uint64(n)), ".0", "", 1) }
	values := map[string]string{
		"store.MaxQuotas":          number(store.MaxQuotas),
		"client.MaxReason":         number(client.MaxReason) + " bytes",
		"store.MaxValue":           size(store.MaxValue),
		"store.MaxPath":            number(store.MaxPath) + " bytes",
		"store.MaxNames":           number(store.MaxNames),
		"store.MaxSteps":           number(store.MaxSteps),
		"store.MaxTxnNames":        number(store.MaxTxnNames),
		"store.MaxRangeFiles":      number(store.MaxRangeFiles),
		"store.MaxRangeSearches":   number(store.MaxRangeSearches),
		"client.MaxHolders":        number(client.MaxHolders),
		"client.MaxLocks":          number(client.MaxLocks),
		"proto.DefaultLease":       fmt.Sprintf("%g s", proto.DefaultLease.Seconds()),
		"consensus.MaxMembers":     number(consensus.MaxMembers),
		"consensus.DefaultFill":    fmt.Sprintf("%d ms", consensus.DefaultFill.Milliseconds()),
		"peer.DefaultTimeout":      fmt.Sprintf("%g minute", peer.DefaultTimeout.Minutes()),
		"api.DefaultMaxClients":    number(api.DefaultMaxClients),
		"api.DefaultMaxWatches":    number(api.DefaultMaxWatches),
		"proto.MaxFrame":           size(proto.MaxFrame),
		"consensus.DefaultTimeout": fmt.Sprintf("%g s", consensus.DefaultTimeout.Seconds()),
	}

	row := regexp.MustCompile(`(?m)^\|.*<!-- limit: (\S+) --> \| (.*?)(?:, | \|)`)
	documented := map[string]bool{}
	for _, path := range files(t, ".md") {
		for _, m := range row.FindAllStringSubmatch(read(t, path), -1) {
			name, printed := m[1], m[2]
			documented[name] = true
			switch value, known := values[name]; {
			case !known:
				t.Errorf("%s names the limit %s: add its value to this test", fromRoot(path), name)
			case printed != value:
				t.Errorf("%s says that %s is %s: change it to %s", fromRoot(path), name, printed, value)
			}
		}
	}
	for name, value := range values {
		if !documented[name] {
			t.Errorf("add a row to doc/limits.md: | its label <!-- limit: %s --> | %s |", name, value)
		}
	}
}
