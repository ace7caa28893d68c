package dnsserver

import (
	"cmp"
	"errors"
	"iter"
	"math"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/ha/doozer/internal/meta/services"
)

// ttl is how long a resolver may keep an answer, in seconds. It also applies to the answer that a
// name does not exist.
const ttl = 1

// maxInstances is how many instances of one name are used. The largest answer has no room for more
// addresses.
const maxInstances = dns.MaxMsgSize / 16

// reconnectTime is how long running servers usually need to find a cluster that is back.
const reconnectTime = 5 * time.Second

var errServiceName = errors.New("the service's name is not a valid DNS label")

// zone has the names of all services. A change replaces the names of one service, so its cost does
// not grow with the others.
type zone struct {
	domains []domain // in the order in which they are searched for a name
	origin  string   // the name of domains[0]; each service stores its DNS names in that domain
	// isIncomplete is set while services may lack instances whose servers run: see services.IsRelisting.
	isIncomplete bool
	first        int64           // the revision with which the incomplete cluster began
	inherited    map[string]bool // the services, in lower case, that had instances before first
	heldUntil    time.Time       // see withholds

	mu       sync.RWMutex
	serial   uint32              // the SOA serial: the lower 32 bits of the revision
	services map[string]*service // by their names in lower case
	tags     map[string]int      // the number of services with each tag, such as "tcp" in _tcp.doozer
	sums
}

// sums says how many service instances have DNS records, and how many have none.
type sums struct{ instances, ignored int }

// service holds the DNS names of one service. Only its aliases change once it is built.
type service struct {
	name      string           // in lower case
	dirs      []string         // dirs has the names of the service's directories in the tree. They differ only by case.
	origin    string           // the zone's domain
	domain    string           // the service's own domain, as in "web.doozer."
	nodes     map[string]*node // keyed by the full name, in lower case with a final dot
	tagged    map[string]*node // the instances with each tag in lower case, for Consul's names
	aliases   sync.Map         // maps an aliasKey to its *node
	tags      map[string]bool
	instances int
	ignored   map[version]error // the files that have no records, with the reasons
}

// version identifies one revision of the file of a service instance.
type version struct {
	service, id string
	rev         int64
}

// node is a name in the zone. A node without entries exists only because it has subdomains.
type node struct {
	name    string
	service *service   // the service that stores the node; nil for an alias, and for names outside the services
	targets string     // the domain of the SRV targets for IP addresses, as in "web.doozer."
	addr    netip.Addr // set if the name encodes an IP address: see targetOf
	entries []entry
	packed  packedAnswers
}

// entry is an instance of a service.
type entry struct {
	services.Instance
	label string // the first label of the SRV target, if the instance has an IP address and a port
}

// newZone returns the zone of the services with these files.
func newZone(domains []domain, rev int64, files iter.Seq[services.File]) *zone {
	z := &zone{
		domains:  domains,
		origin:   domains[0].origin,
		serial:   uint32(rev),
		services: make(map[string]*service),
		tags:     make(map[string]int),
	}
	all := make(map[string][]services.File)
	for f := range files {
		name := strings.ToLower(f.Service)
		all[name] = append(all[name], f)
	}
	for name, files := range all {
		z.replaceService(rev, newService(z.origin, name, files))
	}
	return z
}

// replaceService replaces the names of a service, or removes them if it has no files. It returns
// what the service was before, or nil.
func (z *zone) replaceService(rev int64, now *service) (before *service) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.serial = uint32(rev)
	if before = z.services[now.name]; before != nil {
		z.count(before, -1)
	}
	z.count(now, 1)
	if z.services[now.name] = now; len(now.dirs) == 0 {
		delete(z.services, now.name)
	}
	return before
}

// count adds a service's instances and tags to the zone's totals, or subtracts them if sign is -1.
func (z *zone) count(s *service, sign int) {
	z.instances += sign * s.instances
	z.ignored += sign * len(s.ignored)
	for tag := range s.tags {
		if z.tags[tag] += sign; z.tags[tag] == 0 {
			delete(z.tags, tag)
		}
	}
}

// currentSums returns the zone's numbers of instances with and without DNS records. z may be nil.
func (z *zone) currentSums() sums {
	if z == nil {
		return sums{}
	}
	z.mu.RLock()
	defer z.mu.RUnlock()
	return z.sums
}

// service returns a service, or nil.
func (z *zone) service(name string) *service {
	z.mu.RLock()
	defer z.mu.RUnlock()
	return z.services[name]
}

// find returns the node of a name of z.origin in lower case, or nil. A service's DNS names are subdomains
// of the service, as in a.web.doozer, or of a tag, as in _web._tcp.doozer.
func (z *zone) find(name string) *node {
	if name == z.origin {
		return &node{name: name}
	}
	below, last := cutLast(strings.TrimSuffix(name, "."+z.origin))
	z.mu.RLock()
	defer z.mu.RUnlock()

	if tag, ok := strings.CutPrefix(last, "_"); ok {
		if below == "" && z.tags[tag] > 0 {
			return &node{name: name}
		}
		last = strings.TrimPrefix(below, "_")
	}
	if s := z.services[last]; s != nil && !z.withholds(s) {
		return s.nodes[name]
	}
	return nil
}

// markIncomplete marks a new zone as incomplete. first is the revision with which its cluster began, and
// files are the instances at that revision, or at a later one. z replaces before, which may be nil.
func (z *zone) markIncomplete(first int64, files iter.Seq[services.File], before *zone) {
	z.isIncomplete, z.first, z.inherited = true, first, make(map[string]bool)
	z.heldUntil = time.Now().Add(reconnectTime)
	if before != nil && before.first == first {
		z.heldUntil = before.heldUntil
	}
	for f := range files {
		if f.Rev < first {
			z.inherited[strings.ToLower(f.Service)] = true
		}
	}
}

// withholds reports whether to give no answer for a service yet, because the cluster had none of its
// instances when it began. Otherwise the first server that returns would replace the whole list of a
// resolver. A caller without a list needs an answer too, so this lasts only for reconnectTime.
func (z *zone) withholds(s *service) bool {
	return z.isIncomplete && !z.inherited[s.name] && time.Now().Before(z.heldUntil)
}

// cutLast splits the last label from a name.
func cutLast(name string) (before, last string) {
	i := strings.LastIndexByte(name, '.')
	return name[:max(i, 0)], name[i+1:]
}

// soa returns the record that begins a domain.
func (z *zone) soa(d domain) dns.RR {
	z.mu.RLock()
	defer z.mu.RUnlock()
	return &dns.SOA{
		Hdr:     header(d.origin, dns.TypeSOA),
		Ns:      d.serverName(),
		Mbox:    ".",
		Serial:  z.serial,
		Refresh: ttl,
		Retry:   ttl,
		Expire:  ttl,
		Minttl:  ttl,
	}
}

// serverName returns the DNS name of this name server. A service called "ns" overrides the records of
// that name.
func (d domain) serverName() string { return "ns." + d.origin }

// findServer returns the zone's node for the DNS name of this name server. Unless a service has that
// name, it resolves to addr, the address at which the client reaches this server.
func (z *zone) findServer(d domain, addr netip.Addr) *node {
	if n := z.findIn(d, d.serverName()); n != nil {
		return n
	}
	n := &node{name: d.serverName()}
	if addr.IsValid() {
		n.add(entry{Instance: services.Instance{Addr: addr}})
	}
	return n
}

// newService returns a service with these files, which are in the order of their paths.
func newService(origin, name string, files []services.File) *service {
	s := &service{
		name:    name,
		origin:  origin,
		domain:  name + "." + origin,
		nodes:   make(map[string]*node),
		tagged:  make(map[string]*node),
		tags:    make(map[string]bool),
		ignored: make(map[version]error),
	}

	for _, f := range files {
		if n := len(s.dirs); n == 0 || s.dirs[n-1] != f.Service {
			s.dirs = append(s.dirs, f.Service)
		}
		if f.Err != nil || !services.IsLabel(name) {
			s.ignored[version{f.Service, f.ID, f.Rev}] = cmp.Or(f.Err, errServiceName)
			continue
		}
		s.instances++
		s.addInstance(strings.ToLower(f.ID), f.Instance)
	}
	return s
}

// node returns the node of a name, which it creates if necessary.
func (s *service) node(name string) *node {
	n := s.nodes[name]
	if n == nil {
		n = &node{name: name, service: s, targets: s.domain}
		s.nodes[name] = n
	}
	return n
}

// addInstance adds an instance to all DNS names that resolve to it: the name of its service, that name
// with each tag, the name of its id, and the name that encodes its address.
func (s *service) addInstance(id string, in services.Instance) {
	e := entry{Instance: in}
	if in.Addr.IsValid() && in.Port != 0 {
		e.label = targetOf(netip.AddrPortFrom(in.Addr, in.Port))
		s.addAddress(e)
	}

	s.node(s.domain).add(e)
	for _, tag := range in.Tags {
		s.addTagged(tag, e)
	}
	for _, tag := range append([]string{"tcp", "udp"}, in.Tags...) {
		if services.IsLabel(tag) {
			tag = strings.ToLower(tag)
			s.tags[tag] = true
			s.node("_" + s.name + "._" + tag + "." + s.origin).add(e)
		}
	}

	if services.IsLabel(id) {
		if n := s.node(id + "." + s.domain); !n.addr.IsValid() {
			n.add(e)
		}
	}
}

// addAddress adds an instance to the DNS name that encodes its address (see targetOf). If an instance's
// id yields the same name, the address wins, because SRV records refer to that name.
func (s *service) addAddress(e entry) {
	n := s.node(e.label + "." + s.domain)
	if n.addr != e.Addr {
		n.addr, n.entries = e.Addr, nil
	}
	n.add(e)
}

// targetOf returns the first label of the SRV target for an address and port, as in 10-0-0-1-80.web.doozer.
// Instance ids cannot be targets: some are not valid DNS labels, and others differ only by case. Without
// the port, HAProxy would use only one instance of each machine.
func targetOf(addr netip.AddrPort) string {
	host := strings.NewReplacer(".", "-", ":", "-").Replace(addr.Addr().StringExpanded())
	return host + "-" + strconv.Itoa(int(addr.Port()))
}

func (n *node) add(e entry) {
	if len(n.entries) < maxInstances {
		n.entries = append(n.entries, e)
	}
}

// records returns the node's records of a type, and the addresses of the hosts that they name.
// A and AAAA records cannot carry a priority, so they leave out the standbys. Both types share one
// ranking, or else a client that prefers IPv6 would use only a standby with such an address.
func (n *node) records(qtype uint16) (answer, extra []dns.RR) {
	best := math.MaxInt
	for _, e := range n.entries {
		if e.Addr.IsValid() {
			best = min(best, e.Rank())
		}
	}

	for _, e := range n.entries {
		target := e.Name + "."
		if e.label != "" {
			target = e.label + "." + n.targets
		}
		addr := addressRecord(target, e.Addr)
		switch {
		case qtype == dns.TypeSRV && e.Port != 0:
			answer = append(answer, &dns.SRV{
				Hdr:      header(n.name, qtype),
				Priority: e.Priority,
				Weight:   e.Weight,
				Port:     e.Port,
				Target:   target,
			})
			if addr != nil {
				extra = append(extra, addr)
			}
		case addr != nil && addr.Header().Rrtype == qtype && e.Rank() == best:
			addr.Header().Name = n.name
			answer = append(answer, addr)
		}
	}
	return dns.Dedup(answer, nil), dns.Dedup(extra, nil)
}

// addressRecord returns the A or AAAA record of an address, or nil if it is invalid.
func addressRecord(name string, addr netip.Addr) dns.RR {
	switch {
	case addr.Is4():
		return &dns.A{Hdr: header(name, dns.TypeA), A: addr.AsSlice()}
	case addr.Is6():
		return &dns.AAAA{Hdr: header(name, dns.TypeAAAA), AAAA: addr.AsSlice()}
	}
	return nil
}

func header(name string, rrtype uint16) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: rrtype, Class: dns.ClassINET, Ttl: ttl}
}
