package dnsserver

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/ha/doozer/internal/meta/services"
)

// domain is a domain that the server answers for. All domains show the same services. A zone stores the
// names of its first domain. The names of the others are aliases, which cost nothing until a client asks for
// them: see service.alias.
type domain struct {
	origin string // the domain's name in lower case, with a final dot
	// datacenters is nil for a domain with Doozer's names. Otherwise the domain has Consul's names, which
	// may contain one of these labels.
	datacenters []string
}

// maxZone is the maximum length of a domain. It leaves room for the longest names of services and
// instances.
const maxZone = 100

// consulServices is the label below which Consul has its services.
const consulServices = "service"

// parseDomains returns the domains for Config.Zones and Config.Consul, in that order.
func parseDomains(zones, consul []string) (all []domain, err error) {
	if len(zones) == 0 {
		return nil, errors.New("-dns-zone: there is no domain")
	}
	for _, zone := range zones {
		if domainLabels(zone) == nil {
			return nil, fmt.Errorf("-dns-zone: %.100q is not a valid domain: use labels of 1 to 63 letters, digits and "+
				"inner hyphens, and at most %d characters in all, as in services.example.com", zone, maxZone)
		}
		all = append(all, domain{origin: dns.CanonicalName(zone)})
	}

	for _, name := range consul {
		labels := domainLabels(name)
		if len(labels) < 2 || labels[0] == consulServices {
			return nil, fmt.Errorf("-dns-consul: %.100q is not a datacenter followed by Consul's domain, as in dc1.consul", name)
		}
		origin := strings.Join(labels[1:], ".") + "."
		i := slices.IndexFunc(all, func(d domain) bool { return d.origin == origin && d.datacenters != nil })
		if i < 0 {
			i, all = len(all), append(all, domain{origin: origin})
		}
		all[i].datacenters = append(all[i].datacenters, labels[0])
	}
	return all, nil
}

// domainLabels returns the labels of a domain in lower case, or nil if the domain is invalid.
func domainLabels(name string) []string {
	labels := dns.SplitDomainName(name)
	if len(name) > maxZone || slices.ContainsFunc(labels, func(label string) bool { return !services.IsLabel(label) }) {
		return nil
	}
	return dns.SplitDomainName(strings.ToLower(name))
}

// findIn returns the node of a name in lower case, or nil. The name lies in d.
func (z *zone) findIn(d domain, name string) *node {
	if name == d.origin {
		return &node{name: name}
	}
	relative := strings.TrimSuffix(name, d.origin) // with a final dot
	switch {
	case d.datacenters != nil:
		return z.findConsulName(d, name, dns.SplitDomainName(relative))
	case d.origin == z.origin:
		return z.find(name)
	}

	n := z.find(relative + z.origin)
	if n == nil || n.service == nil { // a node outside the services has no records
		return n
	}
	return n.service.alias(name, d.origin, n)
}

// findConsulName returns the node of a name in one of Consul's forms, or nil. labels are those of name
// before d.origin. The forms are:
//
//	[tag.]web.service[.dc1]
//	_web._tag[.service][.dc1]   as in RFC 2782; the tag "tcp" stands for all instances
//
// The parents of these names exist without records, or a resolver that follows RFC 8020 would not ask for
// the names below them.
func (z *zone) findConsulName(d domain, name string, labels []string) *node {
	parent := d.origin
	if last := len(labels) - 1; slices.Contains(d.datacenters, labels[last]) {
		parent, labels = labels[last]+"."+parent, labels[:last]
	}
	parent = consulServices + "." + parent
	hasServiceLabel := len(labels) > 0 && labels[len(labels)-1] == consulServices
	if hasServiceLabel {
		labels = labels[:len(labels)-1]
	}
	if len(labels) == 0 {
		return &node{name: name}
	}

	first, last := labels[0], labels[len(labels)-1]
	var n *node
	switch {
	case last[0] != '_' && hasServiceLabel:
		n = z.findTagged(last, strings.Join(labels[:len(labels)-1], "."))
	case last[0] != '_':
	case len(labels) == 1:
		return z.find(last + "." + z.origin)
	case len(labels) > 2 || first[0] != '_' || last == "_":
	case last == "_tcp":
		n = z.findTagged(first[1:], "")
	default:
		n = z.findTagged(first[1:], last[1:])
	}
	if n == nil {
		return nil
	}
	return n.service.alias(name, parent, n)
}

// findTagged returns the node of a service's instances with a tag, or of all if tag is "". It returns nil
// if there are none. In place of a tag it also accepts the first label of an SRV target.
func (z *zone) findTagged(service, tag string) *node {
	s := z.service(service)
	if s == nil || z.withholds(s) {
		return nil
	}
	if tag == "" {
		return s.nodes[s.domain]
	}
	if n := s.nodes[tag+"."+s.domain]; n != nil && n.addr.IsValid() {
		return n
	}
	return s.tagged[tag]
}

// addTagged adds an instance to the node of one of its tags. As in Consul, a tag can have dots, and then
// its parents exist without instances.
func (s *service) addTagged(tag string, e entry) {
	const maxName = 255 // no query can have a longer tag
	if tag == "" || len(tag) > maxName {
		return
	}
	tag = strings.ToLower(tag)
	for rest := tag; rest != ""; _, rest, _ = strings.Cut(rest, ".") {
		if s.tagged[rest] == nil {
			s.tagged[rest] = &node{service: s}
		}
	}
	s.tagged[tag].add(e)
}

// alias returns a node with the instances of n under another name. Its SRV targets lie in the service's
// subdomain of parent. The service keeps the alias, so that its answers are encoded only once. Each node has
// few possible aliases, so clients cannot make the service grow without limit.
func (s *service) alias(name, parent string, n *node) *node {
	key := aliasKey{name, n}
	known, ok := s.aliases.Load(key)
	if !ok {
		known, _ = s.aliases.LoadOrStore(key, &node{name: name, targets: s.name + "." + parent, entries: n.entries})
	}
	return known.(*node)
}

// aliasKey identifies an alias by its name and its original.
type aliasKey struct {
	name string
	of   *node
}
