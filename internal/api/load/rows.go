package load

import (
	"cmp"
	"slices"

	"github.com/ha/doozer/proto"
)

// Row is the load of one client, or the sum of several.
type Row = proto.ClientLoad

// requestBytes is how many bytes weigh as much as a request. So a client that lists large
// directories ranks above one that makes as many small reads.
const requestBytes = 1000

// weight returns the load of a row in requests a second.
func weight(r Row) float64 { return r.Requests + (r.Received+r.Sent)/requestBytes }

// Orders returns the orders that Sort knows, the default first.
func Orders() []string {
	return []string{"load", "requests", "bytes", "watches", "sessions", "refusals", "connections", "waiting"}
}

// measure returns the value of r that the given sort order compares.
func measure(r Row, order string) float64 {
	switch order {
	case "requests":
		return r.Requests
	case "bytes":
		return r.Received + r.Sent
	case "watches":
		return float64(r.Watches)
	case "sessions":
		return float64(r.Sessions)
	case "refusals":
		return r.Refusals
	case "connections":
		return float64(r.Conns)
	case "waiting":
		return float64(r.Waiting)
	}
	return weight(r)
}

func isRest(r Row) bool { return r.User == proto.OtherClients || r.Addr == proto.OtherClients }

// Sort sorts rows by one of Orders, the highest first. The rows of proto.OtherClients come last.
func Sort(rows []Row, order string) {
	rank := func(r Row) float64 {
		if isRest(r) {
			return -1
		}
		return measure(r, order)
	}
	slices.SortFunc(rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(rank(b), rank(a)), cmp.Compare(weight(b), weight(a)),
			cmp.Compare(a.User, b.User), cmp.Compare(a.Addr, b.Addr))
	})
}

// The groupings that Group knows.
const (
	ByClient  = "client" // a user at an address
	ByUser    = "user"
	ByAddress = "address"
)

// Groupings returns all groupings, the default first.
func Groupings() []string { return []string{ByClient, ByUser, ByAddress} }

// Group returns one row for each client, user or address.
func Group(rows []Row, by string) []Row {
	type group struct{ sum, busiest Row }
	groups := make(map[[2]string]*group)
	for _, r := range rows {
		switch by {
		case ByUser:
			r.Addr, r.Conn = "", ""
		case ByAddress:
			r.User, r.Conn = "", ""
		}
		key := [2]string{r.User, r.Addr}
		if groups[key] == nil {
			groups[key] = &group{sum: Row{User: r.User, Addr: r.Addr}}
		}
		g := groups[key]
		addRow(&g.sum, r)
		if r.Conn != "" && weight(r) > weight(g.busiest) {
			g.busiest = r
		}
	}

	sums := make([]Row, 0, len(groups))
	for _, g := range groups {
		if 2*weight(g.busiest) > weight(g.sum) {
			g.sum.Conn = g.busiest.Conn
		}
		sums = append(sums, g.sum)
	}
	return sums
}

func addRow(sum *Row, r Row) {
	sum.Requests += r.Requests
	sum.Received += r.Received
	sum.Sent += r.Sent
	sum.Refusals += r.Refusals
	sum.Conns += r.Conns
	sum.Watches += r.Watches
	sum.Sessions += r.Sessions
	sum.Waiting += r.Waiting
	sum.Ports, sum.Nodes = union(sum.Ports, r.Ports), union(sum.Nodes, r.Nodes)
}

// union adds names to a sorted set.
func union(set, names []string) []string {
	for _, name := range names {
		i, found := slices.BinarySearch(set, name)
		if !found {
			set = slices.Insert(set, i, name)
		}
	}
	return set
}

// topRows is how many rows Trim keeps for each order.
const topRows = 250

// Trim limits the number of rows without changing the totals. It keeps the top rows of each sort order,
// and merges the others into one row per user. If there are too many such users, the least busy ones
// share a row.
func Trim(rows []Row) []Row {
	top, rest := splitTop(rows)
	for i := range rest {
		rest[i].Addr, rest[i].Conn = proto.OtherClients, ""
	}
	users, rest := splitTop(Group(rest, ByClient))
	for i := range rest {
		rest[i].User = proto.OtherClients
	}
	return slices.Concat(top, users, Group(rest, ByClient))
}

// splitTop separates the rows that are among the first topRows of any sort order, or of the slice as it
// is given.
func splitTop(rows []Row) (top, rest []Row) {
	if len(rows) <= topRows {
		return rows, nil
	}
	isTop, figures := make([]bool, len(rows)), make([]float64, len(rows))
	for _, order := range Orders() {
		for i := range rows {
			figures[i] = measure(rows[i], order)
		}
		sorted := slices.Clone(figures)
		slices.Sort(sorted)
		// bar is the figure of the best row outside the top. Rows that tie with it are not among the top
		// rows either.
		bar := sorted[len(rows)-topRows-1]
		for i, figure := range figures {
			isTop[i] = isTop[i] || figure > bar
		}
	}

	for i, r := range rows {
		if isTop[i] || i < topRows { // keep some rows even if all clients tie
			top = append(top, r)
		} else {
			rest = append(rest, r)
		}
	}
	return top, rest
}

// minDominant is the load below which a client is not named as the reason for a slow node. The unit is
// requests a second, where each requestBytes of traffic count as one more request.
const minDominant = 500

// Dominant names the client that causes more than half of all load, as in "cron@10.0.0.7". It
// returns "" if there is none, if its load is small, or if the load at some node is unknown.
func Dominant(list *proto.Load) string {
	if len(list.Missing) > 0 {
		return ""
	}
	rows, total := list.Clients, 0.0
	for _, r := range rows {
		total += weight(r)
	}
	for _, r := range rows {
		switch {
		case isRest(r) || weight(r) < minDominant || 2*weight(r) <= total:
		case r.User == "":
			return r.Addr
		default:
			return r.User + "@" + r.Addr
		}
	}
	return ""
}
