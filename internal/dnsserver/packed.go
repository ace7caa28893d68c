package dnsserver

import (
	"encoding/binary"
	"sort"
	"sync/atomic"

	"github.com/miekg/dns"
)

// optSize is how many bytes appendOPT appends.
const optSize = 11

// packedAnswers has the answers of a node as bytes: for each type of record, one for each size.
// Each is packed when it is needed first.
type packedAnswers struct {
	srv, a, aaaa [3]atomic.Pointer[packedAnswer]
}

// packedAnswer is an answer without an OPT record. The id, some flags and the case of letters
// differ from query to query.
type packedAnswer struct {
	wire       []byte
	records    int // in the answer section
	recordSize int // of addresses, which can change places; 0 for others
	truncated  bool
}

// answer returns the answer to a question for a type, in at most limit bytes, or nil if there are
// no such records.
func (n *node) answer(qtype uint16, limit int) *packedAnswer {
	switch qtype {
	case dns.TypeSRV:
		return n.packOnce(&n.packed.srv, qtype, limit)
	case dns.TypeA:
		return n.packOnce(&n.packed.a, qtype, limit)
	case dns.TypeAAAA:
		return n.packOnce(&n.packed.aaaa, qtype, limit)
	case dns.TypeANY: // one type is enough, says RFC 8482
		for _, qtype := range []uint16{dns.TypeSRV, dns.TypeA, dns.TypeAAAA} {
			if a := n.answer(qtype, limit); a != nil {
				return a
			}
		}
	}
	return nil
}

// packOnce returns the largest answer that limit admits. There are answers of three sizes only, so
// that clients cannot cause more work.
func (n *node) packOnce(packed *[3]atomic.Pointer[packedAnswer], qtype uint16, limit int) *packedAnswer {
	i, size := 0, minUDP
	if limit >= maxTCP {
		i, size = 2, maxTCP
	} else if limit >= maxUDP {
		i, size = 1, maxUDP
	}

	a := packed[i].Load()
	if a == nil {
		a = n.pack(qtype, size-optSize)
		packed[i].Store(a)
	}
	if a.records == 0 {
		return nil
	}
	return a
}

// pack packs an answer of at most limit bytes. If it is too large, it first loses the addresses of
// the hosts in SRV records, since clients can ask for these. After that it is truncated.
func (n *node) pack(qtype uint16, limit int) *packedAnswer {
	m := &dns.Msg{Compress: true, Question: []dns.Question{{Name: n.name, Qtype: qtype, Qclass: dns.ClassINET}}}
	m.Response, m.Authoritative = true, true
	m.Answer, m.Extra = n.records(qtype)
	if m.Len() > limit {
		m.Extra = nil
	}
	if all := m.Answer; m.Len() > limit {
		m.Truncated = true
		m.Answer = all[:sort.Search(len(all), func(i int) bool {
			m.Answer = all[:i+1]
			return m.Len() > limit
		})]
	}

	wire, err := m.Pack()
	if err != nil || len(m.Answer) == 0 {
		return &packedAnswer{}
	}

	a := &packedAnswer{wire: wire, records: len(m.Answer), truncated: m.Truncated}
	switch qtype {
	case dns.TypeA:
		a.recordSize = 16
	case dns.TypeAAAA:
		a.recordSize = 28
	}
	return a
}

// writeTo writes the answer to a query to buf.
func (a *packedAnswer) writeTo(buf []byte, q *dns.Msg, turn int) []byte {
	buf = append(buf[:0], a.wire...)
	binary.BigEndian.PutUint16(buf, q.Id)
	if q.RecursionDesired {
		buf[2] |= 1
	}
	if q.CheckingDisabled {
		buf[3] |= 1 << 4
	}

	question := q.Question[0]
	// in the client's own letters, which it may compare
	end, err := dns.PackDomainName(question.Name, buf, headerSize, nil, false)
	if err != nil {
		return nil
	}

	binary.BigEndian.PutUint16(buf[end:], question.Qtype)
	if a.recordSize > 0 {
		from, to := a.wire[end+4:], buf[end+4:]
		first := turn % a.records * a.recordSize
		copy(to[copy(to, from[first:]):], from[:first])
	}
	return buf
}
