package dnsserver

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/miekg/dns"

	"github.com/ha/doozer/internal/meta/services"
)

// onlyDoozer has the domains of a server with the default settings.
var onlyDoozer = []domain{{origin: "doozer."}}

// zoneOf returns the zone doozer with instances, whose files are given as "<service>/<id> <value>".
func zoneOf(instances ...string) *zone {
	var all []services.File
	for i, text := range instances {
		path, value, _ := strings.Cut(text, " ")
		service, id, _ := strings.Cut(path, "/")
		in, err := services.ParseInstance([]byte(value))
		all = append(all, services.File{Service: service, ID: id, Rev: int64(i + 1), Instance: in, Err: err})
	}
	return newZone(onlyDoozer, 7, slices.Values(all))
}

// ownAddr returns the server's address in these tests.
func ownAddr() netip.Addr { return netip.MustParseAddr("10.9.9.9") }

// packQuery returns a query as bytes.
func packQuery(q *dns.Msg) []byte {
	wire, err := q.Pack()
	if err != nil {
		panic(err)
	}
	return wire
}

// ask returns the answer of a zone to a query for a name and type.
func ask(t *testing.T, z *zone, limit int, change func(*dns.Msg), name string, qtype uint16) *dns.Msg {
	t.Helper()
	q := new(dns.Msg)
	q.SetQuestion(name, qtype)
	if change != nil {
		change(q)
	}

	r := z.answerQuery(make([]byte, maxUDP), packQuery(q), limit, 0, ownAddr)
	m := new(dns.Msg)
	assert.Equal(t, nil, m.Unpack(r.wire))
	assert.Equal(t, q.Id, m.Id)
	assert.Equal(t, true, m.Response)
	assert.Equal(t, false, m.RecursionAvailable)
	assert.Equal(t, q.RecursionDesired && q.Opcode == dns.OpcodeQuery, m.RecursionDesired)
	if len(q.Question) == 1 {
		assert.Equal(t, q.Question, m.Question)
	}

	assert.Equal(t, r.truncated, m.Truncated)
	assert.Equal(t, r.rcode, m.Rcode)
	if opt := q.IsEdns0(); opt == nil {
		assert.T(t, m.IsEdns0() == nil)
	} else {
		assert.Equal(t, opt.Do(), m.IsEdns0().Do())
	}
	return m
}

// recordsOf returns records without their common parts, sorted.
func recordsOf(rrs []dns.RR) (list []string) {
	for _, rr := range rrs {
		if rr.Header().Rrtype != dns.TypeOPT {
			list = append(list, strings.ReplaceAll(strings.ReplaceAll(rr.String(), "\t1\tIN\t", " "), "\t", " "))
		}
	}
	slices.Sort(list)
	return list
}

func TestAddressesLeaveOutStandbys(t *testing.T) {
	ranked := []string{
		`web/a {"host":"10.0.0.1","port":80}`,
		`web/b {"host":"10.0.0.2","port":80,"weight":0}`,
		`web/c {"host":"10.0.0.3","port":80,"priority":1,"weight":9}`,
		`web/d {"host":"2001:db8::1","port":80,"priority":2}`,
		"web/e web.example.com:80", // no address record can name it
	}
	for i, want := range []string{"A 10.0.0.1", "A 10.0.0.2", "A 10.0.0.3", "AAAA 2001:db8::1"} {
		z := zoneOf(ranked[i:]...)
		answer := func(name string, qtype uint16) []string { return recordsOf(ask(t, z, maxUDP, nil, name, qtype).Answer) }
		addresses := append(answer("web.doozer.", dns.TypeA), answer("web.doozer.", dns.TypeAAAA)...)
		assert.Equal(t, []string{"web.doozer. " + want}, addresses)
		assert.Equal(t, len(ranked)-i, len(answer("web.doozer.", dns.TypeSRV)))
		assert.Equal(t, []string{"d.web.doozer. AAAA 2001:db8::1"}, answer("d.web.doozer.", dns.TypeAAAA))
	}
}

func TestAnswers(t *testing.T) {
	z := zoneOf(
		"web/a 10.0.0.1:80", "web/b 10.0.0.2:81", "Web/A [2001:db8::1]:80", "web/same 10.0.0.1:80",
		`web/10.0.0.3:80 {"host":"10.0.0.3","port":80,"priority":2,"weight":600,"tags":["EU","not a label"]}`,
		"db/1 db1.example.com:5432", "ssh/x 10.0.0.9", "bad/x ?", "a.b/x 10.0.0.1:80",
		"id/10-0-0-2-2 10.0.0.1:1", "id/z 10.0.0.2:2",
	)

	v6 := "2001-0db8-0000-0000-0000-0000-0000-0001-80.web.doozer."
	for question, want := range map[string][]string{
		"web.doozer. A":             {"web.doozer. A 10.0.0.1", "web.doozer. A 10.0.0.2"},
		"web.doozer. AAAA":          {"web.doozer. AAAA 2001:db8::1"},
		"_web._eu.doozer. A":        {"_web._eu.doozer. A 10.0.0.3"},
		"_web._eu.doozer. SRV":      {"_web._eu.doozer. SRV 2 600 80 10-0-0-3-80.web.doozer."},
		"10-0-0-1-80.web.doozer. A": {"10-0-0-1-80.web.doozer. A 10.0.0.1"},
		v6 + " AAAA":                {v6 + " AAAA 2001:db8::1"},
		"b.web.doozer. A":           {"b.web.doozer. A 10.0.0.2"},
		"b.web.doozer. SRV":         {"b.web.doozer. SRV 0 1 81 10-0-0-2-81.web.doozer."},
		"a.web.doozer. AAAA":        {"a.web.doozer. AAAA 2001:db8::1"}, // of two ids that differ by case
		"db.doozer. SRV":            {"db.doozer. SRV 0 1 5432 db1.example.com."},
		"ssh.doozer. A":             {"ssh.doozer. A 10.0.0.9"},
		"10-0-0-2-2.id.doozer. A":   {"10-0-0-2-2.id.doozer. A 10.0.0.2"}, // the address, not the id
		"doozer. SOA":               {"doozer. SOA ns.doozer. . 7 1 1 1 1"},
		"web.doozer. SRV": {
			"web.doozer. SRV 0 1 80 10-0-0-1-80.web.doozer.",
			"web.doozer. SRV 0 1 80 " + v6,
			"web.doozer. SRV 0 1 81 10-0-0-2-81.web.doozer.",
			"web.doozer. SRV 2 600 80 10-0-0-3-80.web.doozer.",
		},
		"_ssh._tcp.doozer. A": {"_ssh._tcp.doozer. A 10.0.0.9"},
		"_id._udp.doozer. SRV": {
			"_id._udp.doozer. SRV 0 1 1 10-0-0-1-1.id.doozer.",
			"_id._udp.doozer. SRV 0 1 2 10-0-0-2-2.id.doozer.",
		},
		"10-0-0-1-1.id.doozer. ANY": {"10-0-0-1-1.id.doozer. SRV 0 1 1 10-0-0-1-1.id.doozer."},
	} {
		name, qtype, _ := strings.Cut(question, " ")
		m := ask(t, z, maxUDP, nil, name, dns.StringToType[qtype])
		assert.Equal(t, dns.RcodeSuccess, m.Rcode, question)
		assert.Equal(t, want, recordsOf(m.Answer), question)
		assert.Equal(t, true, m.Authoritative)
		assert.Equal(t, 0, len(m.Ns))
	}

	assert.Equal(t, 9, z.instances)
	assert.Equal(t, 2, z.ignored)
	assert.Equal(t, []version{{"a.b", "x", 9}}, slices.Collect(maps.Keys(z.services["a.b"].ignored)))
	assert.Equal(t, []version{{"bad", "x", 8}}, slices.Collect(maps.Keys(z.services["bad"].ignored)))
}

// Each SRV record has the address of its target beside it, and the target can be asked for, too.
func TestTargetsResolve(t *testing.T) {
	z := zoneOf("web/a 10.0.0.1:80", "web/b [2001:db8::1]:80", "web/c elsewhere:80")
	m := ask(t, z, maxUDP, nil, "_web._tcp.doozer.", dns.TypeSRV)
	extra := recordsOf(m.Extra)
	assert.Equal(t, 2, len(extra))
	for _, rr := range m.Answer {
		target := rr.(*dns.SRV).Target
		if target == "elsewhere." {
			continue
		}
		found := append(recordsOf(ask(t, z, maxUDP, nil, target, dns.TypeA).Answer),
			recordsOf(ask(t, z, maxUDP, nil, target, dns.TypeAAAA).Answer)...)
		assert.Equal(t, 1, len(found), target)
		assert.T(t, slices.Contains(extra, found[0]), target)
	}
}

// The zone names its server, with an address, so that resolvers can ask for it. A service with the
// same name keeps it.
func TestNameServer(t *testing.T) {
	const soa, ns = "doozer. SOA ns.doozer. . 7 1 1 1 1", "doozer. NS ns.doozer."
	for _, c := range []struct {
		z    *zone
		addr string
	}{
		{zoneOf("web/a 10.0.0.1:80"), "ns.doozer. A 10.9.9.9"},
		{zoneOf("ns/a 10.0.0.1:53"), "ns.doozer. A 10.0.0.1"},
		{zoneOf(), "ns.doozer. A 10.9.9.9"},
	} {
		for qtype, want := range map[uint16][]string{dns.TypeNS: {ns}, dns.TypeSOA: {soa}, dns.TypeANY: {ns, soa}} {
			for _, limit := range []int{maxUDP, maxTCP} {
				m := ask(t, c.z, limit, nil, "Doozer.", qtype)
				assert.Equal(t, want, recordsOf(m.Answer))
				assert.Equal(t, []string{c.addr}, recordsOf(m.Extra))
				assert.Equal(t, 0, len(m.Ns))
			}
		}
		assert.Equal(t, []string{c.addr}, recordsOf(ask(t, c.z, maxUDP, nil, "ns.doozer.", dns.TypeA).Answer))
		m := ask(t, c.z, maxUDP, nil, "ns.doozer.", dns.TypeAAAA)
		assert.Equal(t, []string{soa}, recordsOf(m.Ns))
		assert.Equal(t, dns.RcodeSuccess, m.Rcode)
	}
}

func TestNoRecords(t *testing.T) {
	z := zoneOf("web/a 10.0.0.1:80", "db/1 db1:5432", "ssh/x 10.0.0.9")
	for question, want := range map[string]int{
		"web.doozer. AAAA":           dns.RcodeSuccess,
		"web.doozer. MX":             dns.RcodeSuccess,
		"db.doozer. A":               dns.RcodeSuccess,
		"ssh.doozer. SRV":            dns.RcodeSuccess,
		"doozer. A":                  dns.RcodeSuccess,
		"_tcp.doozer. NS":            dns.RcodeSuccess, // because _web._tcp exists
		"no.doozer. A":               dns.RcodeNameError,
		"10-0-0-1-81.web.doozer. A":  dns.RcodeNameError,
		`a\.web.doozer. A`:           dns.RcodeNameError,
		"example.com. A":             dns.RcodeRefused,
		"xdoozer. A":                 dns.RcodeRefused,
		". NS":                       dns.RcodeRefused,
		"doozer. AXFR":               dns.RcodeRefused,
		"1.0.0.10.in-addr.arpa. PTR": dns.RcodeRefused,
	} {
		name, qtype, _ := strings.Cut(question, " ")
		m := ask(t, z, maxUDP, nil, name, dns.StringToType[qtype])
		assert.Equal(t, want, m.Rcode, question)
		assert.Equal(t, 0, len(m.Answer), question)
		if want == dns.RcodeRefused {
			assert.Equal(t, 0, len(m.Ns), question)
			assert.Equal(t, false, m.Authoritative)
		} else {
			assert.Equal(t, []string{"doozer. SOA ns.doozer. . 7 1 1 1 1"}, recordsOf(m.Ns), question)
			assert.Equal(t, true, m.Authoritative)
		}
	}
	assert.Equal(t, dns.RcodeServerFailure, ask(t, nil, maxUDP, nil, "web.doozer.", dns.TypeA).Rcode)
}

func TestUnusualQueries(t *testing.T) {
	z := zoneOf("web/a 10.0.0.1:80")
	for what, c := range map[string]struct {
		rcode  int
		change func(*dns.Msg)
	}{
		"capitals":      {dns.RcodeSuccess, func(q *dns.Msg) { q.Question[0].Name = "WeB.dOOzer." }},
		"EDNS":          {dns.RcodeSuccess, func(q *dns.Msg) { q.SetEdns0(4096, true) }},
		"tiny EDNS":     {dns.RcodeSuccess, func(q *dns.Msg) { q.SetEdns0(1, false) }},
		"later EDNS":    {dns.RcodeBadVers, func(q *dns.Msg) { q.SetEdns0(4096, false).IsEdns0().SetVersion(1) }},
		"CHAOS":         {dns.RcodeRefused, func(q *dns.Msg) { q.Question[0].Qclass = dns.ClassCHAOS }},
		"update":        {dns.RcodeNotImplemented, func(q *dns.Msg) { q.Opcode = dns.OpcodeUpdate }},
		"no question":   {dns.RcodeFormatError, func(q *dns.Msg) { q.Question = nil }},
		"two questions": {dns.RcodeFormatError, func(q *dns.Msg) { q.Question = append(q.Question, q.Question[0]) }},
		"own recursion": {dns.RcodeSuccess, func(q *dns.Msg) { q.RecursionDesired = false }},
		"no validation": {dns.RcodeSuccess, func(q *dns.Msg) { q.CheckingDisabled = true }},
	} {
		m := ask(t, z, maxUDP, c.change, "web.doozer.", dns.TypeA)
		assert.Equal(t, c.rcode, m.Rcode, what)
		assert.Equal(t, c.rcode == dns.RcodeSuccess, len(m.Answer) == 1, what)
	}

	for _, wire := range [][]byte{nil, make([]byte, headerSize-1)} {
		assert.T(t, z.answerQuery(nil, wire, maxUDP, 0, ownAddr).wire == nil)
	}
	answer := new(dns.Msg).SetQuestion("web.doozer.", dns.TypeA)
	answer.Response = true
	assert.T(t, z.answerQuery(nil, packQuery(answer), maxUDP, 0, ownAddr).wire == nil)
}

// An answer has at most as many bytes as the client accepts. What is left out has to be truncated,
// except for addresses that the client can ask for.
func TestSizes(t *testing.T) {
	var all []string
	for i := range 3000 {
		all = append(all, fmt.Sprintf("all/%d 10.1.%d.%d:80", i, i/250, i%250))
		if i < 25 {
			all = append(all, fmt.Sprintf("some/%d 10.2.0.%d:80", i, i))
		}
	}

	z := zoneOf(all...)
	for _, c := range []struct {
		name      string
		qtype     uint16
		accepts   uint16
		limit     int
		most      int // bytes
		answers   int // at least
		truncated bool
	}{
		{"all.doozer.", dns.TypeA, 0, maxUDP, 512, 28, true},
		{"all.doozer.", dns.TypeA, 1, maxUDP, 512, 28, true},
		{"all.doozer.", dns.TypeA, 1000, maxUDP, 1000, 28, true},
		{"all.doozer.", dns.TypeA, 1232, maxUDP, 1232, 74, true},
		{"all.doozer.", dns.TypeA, 65535, maxUDP, 1232, 74, true},
		{"all.doozer.", dns.TypeA, 0, maxTCP, 65535, 3000, false},
		{"_all._tcp.doozer.", dns.TypeSRV, 512, maxTCP, 65535, 1400, true},
		{"some.doozer.", dns.TypeSRV, 1232, maxUDP, 1232, 25, false},
		{"some.doozer.", dns.TypeSRV, 512, maxUDP, 512, 10, true},
		{"some.doozer.", dns.TypeA, 0, maxUDP, 512, 25, false},
		{"some.doozer.", dns.TypeA, 4096, 0, 41, 0, true},
	} {
		size := 0
		m := ask(t, z, c.limit, func(q *dns.Msg) {
			if c.accepts > 0 {
				q.SetEdns0(c.accepts, false)
			}
			size = len(z.answerQuery(nil, packQuery(q), c.limit, 0, ownAddr).wire)
		}, c.name, c.qtype)
		assert.T(t, size <= c.most, c, size)
		assert.Equal(t, c.truncated, m.Truncated, c)
		assert.T(t, len(m.Answer) >= c.answers, c, len(m.Answer))
	}
}

// Many clients use the first address, so each of them has to come first at times.
func TestAddressesTakeTurns(t *testing.T) {
	z := zoneOf("web/a 10.0.0.1:80", "web/b 10.0.0.2:80", "web/c 10.0.0.3:80", "web/d [2001:db8::1]:80",
		"web/e [2001:db8::2]:80")
	for qtype, n := range map[uint16]int{dns.TypeA: 3, dns.TypeAAAA: 2} {
		first, sets := map[string]bool{}, map[string]bool{}
		for turn := range 12 {
			q := packQuery(new(dns.Msg).SetQuestion("web.doozer.", qtype))
			m := new(dns.Msg)
			assert.Equal(t, nil, m.Unpack(z.answerQuery(nil, q, maxUDP, turn, ownAddr).wire))
			first[m.Answer[0].String()] = true
			sets[strings.Join(recordsOf(m.Answer), " ")] = true
		}
		assert.Equal(t, n, len(first))
		assert.Equal(t, 1, len(sets))
	}
}

func FuzzAnswerQuery(f *testing.F) {
	z := zoneOf("web/a 10.0.0.1:80", "web/b 10.0.0.2:81")
	for _, qtype := range []uint16{dns.TypeA, dns.TypeSRV, dns.TypeANY} {
		q := packQuery(new(dns.Msg).SetQuestion("web.doozer.", qtype).SetEdns0(1232, true))
		f.Add(q, maxUDP)
		f.Add(q, 0)
	}

	f.Fuzz(func(t *testing.T, query []byte, limit int) {
		if limit != 0 && limit != maxTCP {
			limit = maxUDP
		}
		r := z.answerQuery(make([]byte, maxUDP), query, limit, len(query), ownAddr)
		if r.wire == nil {
			return
		}

		m := new(dns.Msg)
		if err := m.Unpack(r.wire); err != nil {
			t.Fatalf("%x: %x: %v", query, r.wire, err)
		}
		if !m.Response || m.Id != uint16(query[0])<<8|uint16(query[1]) {
			t.Errorf("%x: %v", query, m)
		}
		if limit == 0 && len(r.wire) > len(query) {
			t.Errorf("%x: the answer %x is larger", query, r.wire)
		}
	})
}

func BenchmarkAnswerQuery(b *testing.B) {
	var all []string
	for i := range 10 {
		all = append(all, fmt.Sprintf("web/%d 10.0.0.%d:80", i, i))
	}

	z, limit := zoneOf(all...), newRateLimit()
	for _, question := range []string{"web.doozer. A", "_web._tcp.doozer. SRV", "no.doozer. A"} {
		name, qtype, _ := strings.Cut(question, " ")
		query := packQuery(new(dns.Msg).SetQuestion(name, dns.StringToType[qtype]).SetEdns0(1232, false))
		buf := make([]byte, maxUDP)
		b.Run(question, func(b *testing.B) {
			b.ReportAllocs()
			for turn := 0; b.Loop(); turn++ {
				limit.allow(netip.AddrFrom4([4]byte{10, 0, 0, byte(turn)}), now)
				if r := z.answerQuery(buf, query, maxUDP, turn, ownAddr); r.wire == nil {
					b.Fatal(r)
				}
			}
		})
	}
}

// An instance counts as usable exactly if its service's name has a record for it.
func TestUsableInstancesHaveRecords(t *testing.T) {
	for _, service := range []string{"web", "Web_1", "my.web", "web-"} {
		for _, value := range []string{"10.0.0.1", "[::1]:80", "db1:80", "db1", "0.0.0.0:80", ":80", "", "http://h/"} {
			z, records := zoneOf(service+"/a "+value), 0
			for _, qtype := range []uint16{dns.TypeA, dns.TypeAAAA, dns.TypeSRV} {
				records += len(ask(t, z, maxUDP, nil, service+".doozer.", qtype).Answer)
			}
			err := services.CheckUsable("/services/"+service+"/a", []byte(value))
			assert.Equal(t, records > 0, err == nil, service, value, err)
		}
	}
}
