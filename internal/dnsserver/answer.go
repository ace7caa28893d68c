package dnsserver

import (
	"encoding/binary"
	"net/netip"
	"strings"

	"github.com/miekg/dns"
)

// Sizes of answers in bytes. An answer by UDP fits into one packet on every network. It is
// truncated if it is larger, and the client asks again by TCP.
const (
	minUDP = dns.MinMsgSize // the limit for clients that advertise no UDP size
	maxUDP = 1232
	maxTCP = dns.MaxMsgSize

	headerSize = 12
)

// maxServers limits the addresses that accompany an NS record, so that they fit into every answer.
const maxServers = 4

// reply is the answer to a query.
type reply struct {
	wire      []byte // the encoded answer, or nil if none is sent
	rcode     int
	truncated bool
}

// answerQuery returns the answer to a query, which it writes to buf. The answer has at most limit
// bytes, and at most as many as the client accepts. If limit is 0, it has no records, and is
// truncated. turn is any number: it decides which address comes first. self returns the address at
// which the client reaches this server.
//
// z is nil as long as the node has no tree.
func (z *zone) answerQuery(buf, query []byte, limit, turn int, self func() netip.Addr) reply {
	q := new(dns.Msg)
	err := q.Unpack(query)
	if len(query) < headerSize || q.Response {
		return reply{} // an answer to an answer could go back and forth without end
	}

	opt := q.IsEdns0()
	rcode, d, n := z.findNode(q, opt, self)
	if err != nil {
		rcode, n, q.Question = dns.RcodeFormatError, nil, nil // the question may be incomplete
	}

	r := reply{rcode: rcode, truncated: limit == 0}
	if n != nil && limit > 0 {
		if a := n.answer(q.Question[0].Qtype, acceptedSize(opt, limit)); a != nil {
			r.wire, r.truncated = a.writeTo(buf, q, turn), a.truncated
		}
	}
	if r.wire == nil {
		r.wire = z.packOther(buf, q, r, d, self)
	}
	if opt != nil && r.wire != nil {
		r.wire = appendOPT(r.wire, rcode, opt.Do())
	}
	return r
}

// findNode returns the zone's node for the name in a query, or else an error code. Other domains are
// refused, because this server does not forward queries. d is the first domain that has the name, or
// else the innermost one that contains it.
func (z *zone) findNode(q *dns.Msg, opt *dns.OPT, self func() netip.Addr) (rcode int, d domain, n *node) {
	switch {
	case q.Opcode != dns.OpcodeQuery:
		return dns.RcodeNotImplemented, d, nil
	case len(q.Question) != 1:
		return dns.RcodeFormatError, d, nil
	case opt != nil && opt.Version() != 0:
		return dns.RcodeBadVers, d, nil
	case z == nil:
		return dns.RcodeServerFailure, d, nil
	}

	question := q.Question[0]
	if question.Qclass != dns.ClassINET || question.Qtype == dns.TypeAXFR || question.Qtype == dns.TypeIXFR {
		return dns.RcodeRefused, d, nil
	}

	name := strings.ToLower(question.Name)
	for _, next := range z.domains {
		if !dns.IsSubDomain(next.origin, name) {
			continue
		}
		if n = z.findIn(next, name); n == nil && name == next.serverName() {
			n = z.findServer(next, self())
		}
		if n != nil {
			return dns.RcodeSuccess, next, n
		}
		if len(next.origin) > len(d.origin) {
			d = next
		}
	}

	switch {
	case d.origin == "":
		return dns.RcodeRefused, d, nil
	case z.isIncomplete:
		return dns.RcodeServerFailure, d, nil // as in an outage, so resolvers keep their last answer
	}
	return dns.RcodeNameError, d, nil
}

// acceptedSize returns how many bytes an answer may have.
func acceptedSize(opt *dns.OPT, limit int) int {
	switch {
	case limit == maxTCP:
		return limit
	case opt == nil:
		return minUDP
	}
	return min(limit, max(minUDP, int(opt.UDPSize())))
}

// packOther encodes an answer that lists no service instances. It has the SOA or NS record of d if the
// client asks for those. A negative answer for a name in the zone carries the SOA record, which says how
// long the answer may be cached.
func (z *zone) packOther(buf []byte, q *dns.Msg, r reply, d domain, self func() netip.Addr) []byte {
	m := new(dns.Msg)
	m.SetRcode(q, r.rcode&0xF) // the upper bits of the code go into the OPT record
	m.Truncated, m.Compress = r.truncated, true
	m.Authoritative = r.rcode == dns.RcodeSuccess || r.rcode == dns.RcodeNameError
	if m.Authoritative && !r.truncated {
		if m.Answer, m.Extra = z.ownRecords(q.Question[0], d, self); len(m.Answer) == 0 {
			m.Ns = []dns.RR{z.soa(d)}
		}
	}

	wire, err := m.PackBuffer(buf)
	if err != nil {
		return nil
	}
	return wire
}

// ownRecords returns a domain's SOA and NS records, as far as the question asks for them. extra has the
// addresses of the name server.
func (z *zone) ownRecords(question dns.Question, d domain, self func() netip.Addr) (answer, extra []dns.RR) {
	if len(question.Name) != len(d.origin) {
		return nil, nil
	}
	any := question.Qtype == dns.TypeANY
	if any || question.Qtype == dns.TypeSOA {
		answer = append(answer, z.soa(d))
	}
	if any || question.Qtype == dns.TypeNS {
		answer = append(answer, &dns.NS{Hdr: header(d.origin, dns.TypeNS), Ns: d.serverName()})
	}
	if len(answer) == 0 {
		return nil, nil
	}

	server := z.findServer(d, self())
	for _, qtype := range []uint16{dns.TypeA, dns.TypeAAAA} {
		addrs, _ := server.records(qtype)
		extra = append(extra, addrs[:min(len(addrs), maxServers)]...)
	}
	return answer, extra
}

// appendOPT appends an OPT record (EDNS), for a client whose query had one. The record has the upper
// bits of rcode, and repeats the client's DO flag.
func appendOPT(wire []byte, rcode int, do bool) []byte {
	binary.BigEndian.PutUint16(wire[10:], binary.BigEndian.Uint16(wire[10:])+1) // the number of additional records
	wire = append(wire, 0)                                                      // the record's name: the root domain
	wire = binary.BigEndian.AppendUint16(wire, dns.TypeOPT)
	wire = binary.BigEndian.AppendUint16(wire, maxUDP)
	flags := uint32(rcode>>4) << 24
	if do {
		flags |= 1 << 15
	}
	wire = binary.BigEndian.AppendUint32(wire, flags)
	return binary.BigEndian.AppendUint16(wire, 0) // no options
}
