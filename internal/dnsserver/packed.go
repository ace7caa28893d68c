package dnsserver

import (
	"encoding/binary"
	"sort"
	"sync/atomic"

	"github.com/miekg/dns"
)

// optSize is how many bytes appendOPT appends.
const optSize = 11

// recordTypes are the types of a node's records, in the order in which they answer a question for
// any type.
var recordTypes = [...]uint16{dns.TypeSRV, dns.TypeA, dns.TypeAAAA}

// answerSizes are the only size limits for which answers are encoded and cached, so that clients cannot
// cause more work by varying the size.
var answerSizes = [...]int{minUDP, maxUDP, maxTCP}

// packedAnswers caches the encoded answers for one name, by record type and size limit. Each is encoded
// on first use.
type packedAnswers [len(recordTypes)][len(answerSizes)]atomic.Pointer[packedAnswer]

// packedAnswer is a cached DNS answer in wire format, without an OPT record. writeTo fills in what
// differs from query to query, such as the id, some flags and the case of the name.
type packedAnswer struct {
	wire       []byte
	records    int // the number of records in the answer section
	recordSize int // bytes per A or AAAA record, to rotate them; 0 for SRV
	truncated  bool
}

// answer returns the answer to a question for a type, in at most limit bytes, or nil if there are
// no such records.
func (n *node) answer(qtype uint16, limit int) *packedAnswer {
	size := len(answerSizes) - 1
	for size > 0 && answerSizes[size] > limit {
		size--
	}

	for i, rtype := range recordTypes {
		if qtype != rtype && qtype != dns.TypeANY { // one type is enough for ANY, says RFC 8482
			continue
		}
		a := n.packed[i][size].Load()
		if a == nil {
			a = n.pack(rtype, answerSizes[size]-optSize)
			n.packed[i][size].Store(a)
		}
		if a.records > 0 {
			return a
		}
	}
	return nil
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

// writeTo copies the cached answer to buf, and adapts it to the query q. turn rotates the address
// records, for round-robin.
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
	// Echo the name in the client's own upper and lower case, which the client may verify.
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
