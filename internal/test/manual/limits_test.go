package manual_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dustin/go-humanize"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
	"github.com/ha/doozer/web"
)

// The tables of limits have the same values as the code, where other packages can see them.
func TestLimitsAreDocumented(t *testing.T) {
	section := page(t, "doc/limits.md") + page(t, "doc/design.md")
	number, size := func(n int) string {
		return humanize.Comma(int64(n))
	}, func(n int) string { return humanize.IBytes(uint64(n)) }
	for _, want := range []string{
		"| Directories with a quota | " + number(store.MaxQuotas) + " |",
		"| A value, or all values of a transaction | " + strings.Replace(size(store.LargestValue), "2.0", "2", 1) + " |",
		"| A path or glob | " + number(store.MaxPath) + " bytes |",
		"| Names in a path | " + number(store.MaxNames) + " |",
		"| Steps in a transaction | " + number(store.MostSteps) + " |",
		"| Names in all paths of a transaction | " + number(store.MaxTxnNames) + " |",
		fmt.Sprintf("| Locks, elections and barriers in one session of the Go client | %d |", client.MaxLocks),
		fmt.Sprintf("| Silence of a session's client | %.0f s |", proto.DefaultLease.Seconds()),
		fmt.Sprintf("| Members | %d |", consensus.MaxMembers),
		fmt.Sprintf("| Silence of a member before writes go on | %d ms |", consensus.DefaultFill.Milliseconds()),
		fmt.Sprintf("| Silence of a member before it is replaced | %.0f minute |", peer.DefaultTimeout.Minutes()),
		"| Connections | " + number(server.DefaultMaxClients) + ",",
		"| Watches | " + number(server.DefaultMaxStreams) + " |",
		"| A request | " + strings.Replace(size(proto.MaxFrame), "4.0", "4", 1) + " |",
		fmt.Sprintf("| Agreement on a read or write | %.1f s |", consensus.DefaultTimeout.Seconds()),
		fmt.Sprintf("| Of these, watches and other requests that wait | %d |", web.DefaultMaxStreams),
	} {
		if !strings.Contains(section, "\n"+want) {
			t.Errorf("the manual lacks a row that begins with %q", want)
		}
	}
}
