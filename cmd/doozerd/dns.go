package main

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/ha/doozer/internal/dnsserver"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/peer"
)

// dnsOptions are the settings of the DNS server. There is none if Addr is empty.
type dnsOptions struct {
	dnsserver.Config
	open bool // serve DNS even if reads need a secret or a certificate
}

// domainList is a flag with comma-separated domains. Its values add up, and replace the default.
// dnsserver.Config.Check validates them.
type domainList struct {
	domains *[]string
	isGiven bool
}

func newDomainList(domains *[]string, byDefault ...string) *domainList {
	*domains = byDefault
	return &domainList{domains: domains}
}

func (l *domainList) String() string {
	if l.domains == nil { // package flag prints a zero value
		return ""
	}
	return strings.Join(*l.domains, ",")
}

// Set adds domains.
func (l *domainList) Set(text string) error {
	if !l.isGiven {
		*l.domains, l.isGiven = nil, true
	}
	for domain := range strings.SplitSeq(text, ",") {
		*l.domains = append(*l.domains, strings.TrimSpace(domain))
	}
	return nil
}

var errDNSNeedsNoSecret = errors.New("-dns: reads at this node need a secret or a certificate, which DNS clients cannot present. " +
	"Name the user whose permissions apply with -dns-user, or add -dns-open if everyone who reaches this address may see all services")

// listen opens the sockets, or returns nil if there is to be no DNS server. It returns an error if DNS
// would show more than clients may read without a secret or a certificate, unless -dns-open or -dns-user
// is set.
func (o *dnsOptions) listen(cfg *peer.Config) (*dnsserver.Server, error) {
	if o.Addr == "" {
		return nil, nil
	}
	if !o.open && o.User == "" && !isOpenToRead(cfg) {
		return nil, errDNSNeedsNoSecret
	}
	o.Log, o.UntilUsers = cfg.Log, !o.open && cfg.Secrets.UsersCloseReads()
	return dnsserver.Listen(o.Config)
}

// dnsPart answers DNS queries from memory as long as the process runs: also during a graceful shutdown,
// and while it looks for its cluster again. Before the node has its first tree, the answer is SERVFAIL.
type dnsPart struct {
	server *dnsserver.Server // nil without -dns
	tree   phase             // provides the context for following the node's current tree
	end    context.CancelFunc
	parts  sync.WaitGroup
}

// startDNS begins to answer DNS queries, if -dns is set. The server outlives ctx, so that it still
// answers during the node's graceful shutdown.
func (p *prepared) startDNS(ctx context.Context) *dnsPart {
	d := &dnsPart{server: p.dns}
	d.tree.life, d.end = context.WithCancel(context.WithoutCancel(ctx))
	if d.server != nil {
		d.parts.Go(func() { d.server.Serve(d.tree.life) })
	}
	return d
}

// follow keeps the DNS records up to date with the tree of a node that has started.
func (d *dnsPart) follow(s peer.Started) {
	ctx := d.tree.beginNext()
	if d.server != nil {
		d.parts.Go(func() { d.server.Follow(ctx, s.Store, s.Local.Durable(), s.Warn) })
	}
}

// stopFollowing stops updating DNS records from the tree, when the node gives up its cluster. The DNS
// server keeps answering with the last records.
func (d *dnsPart) stopFollowing() { d.tree.beginNext() }

func (d *dnsPart) close() {
	d.end()
	d.parts.Wait()
}

// isOpenToRead reports whether everyone who reaches the node may read a tree without users.
func isOpenToRead(cfg *peer.Config) bool {
	return cfg.Secrets.Everybody() >= access.Read && !cfg.ClientKeys
}
