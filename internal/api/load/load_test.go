package load

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

// connect adds the meter of a user's connection, with some requests.
func connect(table *Table, user, from string, requests int64) *Meter {
	m := new(Meter)
	table.Add(m, from)
	table.SetUser(m, user)
	m.Requests.Add(requests)
	return m
}

// describe returns the user, the addresses and the rate of requests of each group.
func describe(rows []Row, by string) (lines []string) {
	rows = Group(rows, by)
	Sort(rows, "load")
	for _, r := range rows {
		lines = append(lines, fmt.Sprint(r.User, " ", r.Addr, " ", r.Conn, " ", r.Requests))
	}
	return lines
}

func TestRatesAreRecent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		go table.Run(t.Context())
		m := connect(&table, "a", "10.0.0.1:1", 800)
		table.Remove(connect(&table, "b", "10.0.0.2:1", 80))
		time.Sleep(8 * time.Second)
		assert.Equal(t, []string{"a 10.0.0.1 10.0.0.1:1 100", "b 10.0.0.2  10"}, describe(table.Rows(TCP), ByClient))

		m.Requests.Add(16)
		table.SetUser(m, "c")
		m.Requests.Add(8)
		time.Sleep(period)
		assert.Equal(t, []string{"a 10.0.0.1  2", "c 10.0.0.1 10.0.0.1:1 1"}, describe(table.Rows(TCP), ByClient))
		assert.Equal(t, []string{" 10.0.0.1  3"}, describe(table.Rows(TCP), ByAddress))

		table.Remove(m)
		table.Remove(m)
		time.Sleep(period)
		assert.Equal(t, 0, len(table.Rows(TCP)))
		assert.Equal(t, Counts{Requests: 904}, table.Totals())
	})
}

// Programs that share a user and a machine are told apart by their connections.
func TestBusyConnectionIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		for i := range 200 {
			connect(&table, "", fmt.Sprint("[::1]:", 1000+i), 1)
		}
		connect(&table, "", "[::1]:7", 900)
		assert.Equal(t, []string{" ::1 [::1]:7 1100"}, describe(table.Rows(TCP), ByClient))
		assert.Equal(t, []string{" ::1  200"}, describe(table.Rows(TCP, netip.MustParseAddrPort("[::1]:7")), ByClient))
	})
}

func TestMemoryIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		connect(&table, "watcher", "10.9.9.9:1", 0).Watches.Add(1000)
		const many = 2 * maxEnded
		for i := range many {
			table.Remove(connect(&table, "busy", "10.8.8.8:1", 2))
			table.Remove(connect(&table, fmt.Sprint("u", i), fmt.Sprintf("10.0.%d.%d:1", i/256, i%256), 1))
		}
		assert.Equal(t, maxEnded+1, len(table.ended[1]))

		rows := Trim(table.Rows(HTTP))
		assert.T(t, len(rows) < 3*topRows, len(rows))
		var sum Row
		for _, r := range rows {
			addRow(&sum, r)
		}
		assert.Equal(t, 3.0*many, sum.Requests)
		assert.Equal(t, "busy@10.8.8.8", Dominant(&proto.Load{Clients: rows}))
		Sort(rows, "watches")
		assert.Equal(t, "10.9.9.9", rows[0].Addr)
	})
}

func TestDominant(t *testing.T) {
	polite, busy := Row{Addr: "a", Requests: 600}, Row{Addr: "b", Requests: 10, Sent: 1e6}
	assert.Equal(t, "b", Dominant(&proto.Load{Clients: []Row{polite, busy}}))
	for what, list := range map[string]*proto.Load{
		"equal clients":  {Clients: []Row{polite, polite}},
		"little load":    {Clients: []Row{{Addr: "a", Requests: 20}}},
		"a sum":          {Clients: []Row{{Addr: proto.OtherClients, Requests: 1e6}}},
		"a missing node": {Clients: []Row{busy}, Missing: []proto.MissingNode{{Addr: "c:1"}}},
	} {
		assert.Equal(t, "", Dominant(list), what)
	}
}
