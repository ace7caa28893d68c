package admin

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/proto"
)

// ClientsVerb is "doozer clients".
var ClientsVerb = subcmd.Verb{
	Name: "clients", Formats: "json",
	Brief: "list the busiest clients of the cluster",
	Help: `Lists each user and address by load: requests, plus one per 1,000 bytes. The
list covers TCP, HTTP and etcd's port on all nodes. For administrators and
monitors: see "doozer help user".

    $ doozer clients
    USER  ADDRESS         REQ/S  IN/S   OUT/S  WATCHES  SESSIONS  REFUSED/S  ...
    cron  10.0.0.7:51234  2140   64kB   31MB   0        0         0
    web   10.0.0.5        12     410B   2.1kB  40       8         0.2

- Rates average the last 5 to 10 seconds. IN is what the nodes receive.
- USER is "-" for clients with a cluster secret, or none.
- ADDRESS has a port if one connection causes most of the load. On that machine,
  "ss -tnp sport = :51234" names the process.
- REFUSED: failed logins, and requests denied by permissions, quotas or limits.
- CONNS, PORTS, NODES: the connections, and where they arrive.
- WAITING, with -sort waiting: writes that wait at an overloaded node.
- Beyond 250 clients, "(others)" sums up the rest.
- A node that is unreachable for 2 s is named on standard error and skipped. The
  exit status stays 0.
`,
	Setup: func(flags *flag.FlagSet) subcmd.Action {
		var l clientList
		flags.Var(subcmd.ChoiceFlag(&l.by, load.ByClient, load.Groupings()...), "by",
			"print a line for each `kind`: client, user or address")
		flags.Var(subcmd.ChoiceFlag(&l.order, "load", load.Orders()...), "sort",
			"sort by this `figure`: "+strings.Join(load.Orders(), ", "))
		flags.UintVar(&l.top, "top", 20, "print this `number` of lines at most; 0: all")
		return l.print
	},
}

// clientList has the flags of "doozer clients".
type clientList struct {
	by, order string
	top       uint
}

func (l *clientList) print(ctx context.Context, inv *subcmd.Invocation, _ []string) error {
	list, err := inv.Client.Clients(ctx)
	switch {
	case errors.Is(err, client.ErrPermission):
		return fmt.Errorf("only administrators and monitors see the clients: %w", err)
	case err != nil:
		return err
	}

	rows := load.Group(list.Clients, l.by)
	load.Sort(rows, l.order)
	shown := rows
	if l.top > 0 {
		shown = rows[:min(l.top, uint(len(rows)))]
	}
	titles := []string{"USER", "ADDRESS", "REQ/S", "IN/S", "OUT/S", "WATCHES", "SESSIONS", "REFUSED/S", "CONNS", "PORTS", "NODES"}
	if l.order == "waiting" { // for any other order, scripts expect NODES to be the last column
		titles = append(titles, "WAITING")
	} else if slices.ContainsFunc(rows, func(r load.Row) bool { return r.Waiting > 0 }) {
		inv.Report("writes wait at an overloaded node: -sort waiting shows whose")
	}
	t := inv.NewTable(titles...)
	for _, r := range shown {
		user, addr := r.User, cmp.Or(r.Conn, r.Addr)
		switch l.by {
		case load.ByUser:
			addr = "*"
		case load.ByAddress:
			user = "*"
		}
		cells := []any{user, addr, rateText(r.Requests), byteRateText(r.Received), byteRateText(r.Sent),
			r.Watches, r.Sessions, rateText(r.Refusals), r.Conns, strings.Join(r.Ports, ","),
			cli.PrintableText(strings.Join(r.Nodes, ",")), r.Waiting}
		t.AddRow(r, cells[:len(titles)]...)
	}
	t.Print()

	if len(shown) < len(rows) && inv.Format != subcmd.InJSON {
		inv.Printf("and %d more; -top 0 prints all\n", len(rows)-len(shown))
	}
	for _, n := range list.Missing {
		inv.Report("the clients of %s are missing: %s", subcmd.QuotedWord(n.Addr), cli.PrintableText(n.Error))
	}
	return nil
}

// rateText returns a rate, with a decimal place if it is small.
func rateText(rate float64) string {
	if rate > 0 && rate < 10 {
		return strconv.FormatFloat(rate, 'f', 1, 64)
	}
	return strconv.FormatFloat(rate, 'f', 0, 64)
}

// byteRateText formats a number of bytes without a space, as in "64kB".
func byteRateText(rate float64) string {
	return strings.ReplaceAll(humanize.Bytes(uint64(rate)), " ", "")
}

// withBusiest sets f.Busiest, which asks the cluster for the client that causes most of the load, so
// that the health verdict can name that client.
func withBusiest(ctx context.Context, inv *subcmd.Invocation, f health.Facts) health.Facts {
	if f.Status != nil && f.Status.Rights == proto.RightsReader {
		return f // only administrators and monitors may list clients
	}
	f.Busiest = func() string {
		ctx, cancel := inv.WithQuorumLimit(ctx, 2*inv.Timeouts.Node, context.DeadlineExceeded)
		defer cancel()
		if f.Status != nil && f.Status.Rights == proto.RightsRules && !isMonitor(ctx, inv) {
			return "" // the audit log would record the attempt
		}
		list, err := inv.Client.Clients(ctx)
		if err != nil {
			return "" // the verdict then advises to run doozer clients, which explains the error
		}
		return load.Dominant(list)
	}
	return f
}
