// Package load finds the clients that cause the load of a cluster.
//
// Each connection counts in a [Meter] of its own, so a request takes no lock and shares no counter.
// A [Table] has the meters of one port, and reads them only on a tick and on demand. Each node sums
// up its tables in a [Report], and [Merge] joins the reports of all nodes.
package load

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
)

// The ports at which clients are served.
const (
	TCP  = "tcp"
	HTTP = "http"
	Etcd = "etcd"
)

const (
	// period is the time between two ticks. Rates are averages since the second-to-last tick.
	period = 5 * time.Second

	// maxEnded limits the clients whose closed connections a table remembers for one period. Further
	// clients share a row. A busy client connects early in each period, so it gets its own row.
	maxEnded = 4096

	// loginRequests is the most requests that a connection can make before its login and still have them
	// attributed to the user that logs in.
	loginRequests = 2

	// ownRow is the fraction of a port's load above which a connection gets its own row.
	ownRow = 0.01
)

// Counts are the totals of some connections.
type Counts struct{ Requests, Received, Sent, Refusals int64 }

func (c Counts) plus(d Counts) Counts {
	return Counts{c.Requests + d.Requests, c.Received + d.Received, c.Sent + d.Sent, c.Refusals + d.Refusals}
}

func (c Counts) minus(d Counts) Counts {
	return Counts{c.Requests - d.Requests, c.Received - d.Received, c.Sent - d.Sent, c.Refusals - d.Refusals}
}

// rates returns a row with the counts divided by seconds.
func (c Counts) rates(seconds float64) Row {
	return Row{
		Requests: float64(c.Requests) / seconds, Refusals: float64(c.Refusals) / seconds,
		Received: float64(c.Received) / seconds, Sent: float64(c.Sent) / seconds,
	}
}

// Meter counts the requests, bytes and watches of one connection. Any goroutine may add to it, also
// while it is in no Table.
type Meter struct {
	proto.Traffic
	Requests, Refusals atomic.Int64
	Watches            atomic.Int64 // the number of open watches

	user atomic.Pointer[string] // nil until a user is set

	// Table.mu protects the fields below.
	from  netip.AddrPort
	marks [2]Counts // the counts at the last two ticks, the older tick first
}

// User returns the user to which the connection's load is attributed, or "".
func (m *Meter) User() string {
	name := m.user.Load()
	if name == nil {
		return ""
	}
	return *name
}

func (m *Meter) counts() Counts {
	return Counts{m.Requests.Load(), m.Received.Load(), m.Sent.Load(), m.Refusals.Load()}
}

// source is a user at an address. port is set only if the source stands for a single connection.
type source struct {
	user string
	host netip.Addr
	port uint16
}

func (m *Meter) source() source { return source{user: m.User(), host: m.from.Addr().Unmap()} }

// Table has the meters of one port. The zero value is ready for use by any goroutine.
type Table struct {
	mu      sync.Mutex
	*meters // meters is a pointer so that the released type tally.Counters, which contains a Table, stays comparable.
}

// lock locks the table, and prepares it at the first use.
func (t *Table) lock() {
	t.mu.Lock()
	if t.meters == nil {
		t.meters = new(meters)
	}
}

// meters is the content of a Table.
type meters struct {
	open  map[*Meter]struct{}
	ticks [2]time.Time // the times of the last two ticks, the older tick first
	// ended holds the counts of connections that have closed or changed their user, for the period that
	// began at each of the two ticks.
	ended   [2]map[source]Counts
	removed Counts // the totals of all closed connections
}

// Add adds the meter of a connection from an address, as in "10.0.0.7:51234". The caller must call
// Remove later.
func (t *Table) Add(m *Meter, from string) {
	addr, _ := netip.ParseAddrPort(from) // a non-IP connection gets the zero address
	t.lock()
	defer t.mu.Unlock()
	if t.open == nil {
		t.open, t.ticks = make(map[*Meter]struct{}), [2]time.Time{time.Now(), time.Now()}
	}
	m.from, t.open[m] = addr, struct{}{}
}

// Remove removes a meter if the table has it. Its recent counts stay in the rows.
func (t *Table) Remove(m *Meter) {
	t.lock()
	defer t.mu.Unlock()
	_, isOpen := t.open[m]
	if isOpen {
		t.removed = t.removed.plus(t.moveToEnded(m))
		delete(t.open, m)
	}
}

// SetUser attributes a connection's load to user from now on. It takes no lock if the user is the same.
func (t *Table) SetUser(m *Meter, user string) {
	if m.User() == user {
		return
	}
	t.lock()
	defer t.mu.Unlock()
	_, isOpen := t.open[m]
	logsIn := m.user.Load() == nil && m.Requests.Load() <= loginRequests && m.Refusals.Load() == 0
	if isOpen && !logsIn {
		t.moveToEnded(m)
	}
	m.user.Store(new(user))
}

// moveToEnded adds the recent counts of a connection that closes or changes its user to t.ended, so that
// they stay in the rows. It returns the connection's totals.
func (t *Table) moveToEnded(m *Meter) Counts {
	now := m.counts()
	for i, added := range [2]Counts{m.marks[1].minus(m.marks[0]), now.minus(m.marks[1])} {
		if added == (Counts{}) {
			continue
		}
		if t.ended[i] == nil {
			t.ended[i] = make(map[source]Counts)
		}
		from := m.source()
		_, isKnown := t.ended[i][from]
		if !isKnown && len(t.ended[i]) >= maxEnded {
			from = source{user: proto.OtherClients}
		}
		t.ended[i][from] = t.ended[i][from].plus(added)
	}
	m.marks = [2]Counts{now, now}
	return now
}

// Run makes the table forget old counts, until ctx ends.
func (t *Table) Run(ctx context.Context) {
	for wait.Tick(ctx, period) {
		t.tick()
	}
}

func (t *Table) tick() {
	t.lock()
	defer t.mu.Unlock()
	t.ticks = [2]time.Time{t.ticks[1], time.Now()}
	t.ended = [2]map[source]Counts{t.ended[1], nil}
	for m := range t.open {
		m.marks = [2]Counts{m.marks[1], m.counts()}
	}
}

// Totals returns the counts of all connections since the start.
func (t *Table) Totals() Counts {
	t.lock()
	defer t.mu.Unlock()
	sum := t.removed
	for m := range t.open {
		sum = sum.plus(m.counts())
	}
	return sum
}

// sample is the recent load of one connection, or of several.
type sample struct {
	source
	Counts
	conns, watches int64
}

// samples returns the recent load of all connections except those in omit, and the number of seconds
// that it covers.
func (t *Table) samples(omit map[netip.AddrPort]bool) (all []sample, seconds float64) {
	t.lock()
	defer t.mu.Unlock()
	all = make([]sample, 0, len(t.open)+len(t.ended[0])+len(t.ended[1]))
	for m := range t.open {
		if !omit[m.from] {
			from := m.source()
			from.port = m.from.Port()
			all = append(all, sample{from, m.counts().minus(m.marks[0]), 1, m.Watches.Load()})
		}
	}
	for _, ended := range t.ended {
		for from, counts := range ended {
			all = append(all, sample{source: from, Counts: counts})
		}
	}
	return all, max(1, time.Since(t.ticks[0]).Seconds())
}

// Rows returns a row for each busy connection, and one for the other connections of each user and
// address. It leaves out the connections from relays: see Report.Relays.
func (t *Table) Rows(port string, relays ...netip.AddrPort) []Row {
	omit := make(map[netip.AddrPort]bool)
	for _, addr := range relays {
		omit[addr] = true
	}
	all, seconds := t.samples(omit)
	var total Counts
	for _, s := range all {
		total = total.plus(s.Counts)
	}

	sums, least := make(map[source]sample), ownRow*weight(total.rates(seconds))
	for _, s := range all {
		if weight(s.rates(seconds)) <= least {
			s.port = 0
		}
		sum := sums[s.source]
		sums[s.source] = sample{s.source, sum.plus(s.Counts), sum.conns + s.conns, sum.watches + s.watches}
	}

	rows, ports := make([]Row, 0, len(sums)), []string{port}
	for _, s := range sums {
		r := s.rates(seconds)
		r.User, r.Addr, r.Ports, r.Conns, r.Watches = s.user, proto.OtherClients, ports, s.conns, s.watches
		if s.host.IsValid() {
			r.Addr = s.host.String()
		}
		if s.port != 0 {
			r.Conn = netip.AddrPortFrom(s.host, s.port).String()
		}
		rows = append(rows, r)
	}
	return rows
}
