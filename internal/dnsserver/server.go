// Package dnsserver answers DNS queries for the services that are registered in a store. The answers
// come from memory, so the cluster needs no quorum for them. doc/dns.md is the manual. The type
// node is one name in the DNS zone, not a doozerd process.
//
// Reading order: zone.go has the names and their records, domain.go the names in further domains and in
// Consul's forms, answer.go and packed.go the answers, all without input or output. follow.go keeps the
// zone up to date with a store. In server.go and tcp.go are the sockets, and in limit.go and conn_limit.go
// the limits of UDP and TCP.
package dnsserver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/store"
)

// Config configures a Server.
type Config struct {
	Addr string // where it listens, by UDP and TCP
	Dir  string // the directory of the services, as in "/services"
	User string // DNS shows only what this Doozer user may read; "" shows all
	Log  *slog.Logger

	Zones  []string // the domains with Doozer's names, as in "doozer"; at least one
	Consul []string // the domains with Consul's names, each after a datacenter, as in "dc1.consul"

	// UntilUsers, without User, hides all services once reads need a login: see rights.ClosesReads.
	UntilUsers bool
}

// Check returns an error for a field that is wrong. It names the field by its flag of doozerd.
func (cfg Config) Check() error {
	if _, err := hostport.HostOf(cfg.Addr); err != nil {
		return fmt.Errorf("-dns: %w", err)
	}
	if _, err := parseDomains(cfg.Zones, cfg.Consul); err != nil {
		return err
	}
	if _, err := services.Glob(cfg.Dir); err != nil {
		return fmt.Errorf("-dns-dir: %w", err)
	}
	if cfg.User != "" {
		if err := rights.CheckName(cfg.User); err != nil {
			return fmt.Errorf("-dns-user: %w", err)
		}
	}
	return nil
}

// Server answers DNS queries. Until Follow is called, it answers SERVFAIL, so that clients ask another
// server.
type Server struct {
	domains []domain
	files   store.Glob
	dir     string
	user    string // DNS shows only what this Doozer user may read; "" shows all
	closes  bool   // see Config.UntilUsers
	log     *slog.Logger
	udp     *net.UDPConn
	tcp     net.Listener
	conns   *connLimit
	zone    atomic.Pointer[zone]
	metrics *metrics

	following sync.Mutex // held by Follow, so that a zone of the previous store never replaces one of the next
}

// Listen opens the sockets of a server.
func Listen(cfg Config) (*Server, error) {
	if err := cfg.Check(); err != nil {
		return nil, err
	}
	glob, err := services.Glob(cfg.Dir)
	if err != nil {
		return nil, err
	}
	domains, err := parseDomains(cfg.Zones, cfg.Consul)
	if err != nil {
		return nil, err
	}

	s := &Server{
		domains: domains,
		files:   glob,
		dir:     cfg.Dir,
		user:    cfg.User,
		closes:  cfg.UntilUsers && cfg.User == "",
		log:     cfg.Log,
		conns:   newConnLimit(maxConns()),
		metrics: newMetrics(),
	}

	if s.tcp, err = net.Listen("tcp", cfg.Addr); err != nil {
		return nil, fmt.Errorf("-dns: %w", err)
	}
	if s.udp, err = listenUDP(s.tcp.Addr().String()); err != nil {
		s.tcp.Close()
		return nil, fmt.Errorf("-dns: %w", err)
	}
	return s, nil
}

// listenUDP opens a socket that reports to which of the machine's addresses a query was sent. The
// answer must come from the same address.
func listenUDP(addr string) (*net.UDPConn, error) {
	conn, err := net.ListenPacket("udp", addr)
	if err != nil {
		return nil, err
	}
	err4 := ipv4.NewPacketConn(conn).SetControlMessage(ipv4.FlagDst, true)
	err6 := ipv6.NewPacketConn(conn).SetControlMessage(ipv6.FlagDst, true)
	if err4 != nil && err6 != nil { // a socket for only IPv4 or IPv6 refuses the other option
		conn.Close()
		return nil, err4
	}
	return conn.(*net.UDPConn), nil
}

// Addr returns where the server listens.
func (s *Server) Addr() string { return s.tcp.Addr().String() }

// Close closes the server's sockets. Callers need it only if they do not call Serve.
func (s *Server) Close() {
	s.udp.Close()
	s.tcp.Close()
}

// Serve answers queries until ctx ends. Then it closes the sockets.
func (s *Server) Serve(ctx context.Context) {
	defer context.AfterFunc(ctx, s.Close)()
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() { s.serveTCP(ctx) })
	s.serveUDP(ctx)
}

// serveUDP answers queries one at a time, so that DNS over UDP uses at most one processor, and leaves
// the others to the node.
func (s *Server) serveUDP(ctx context.Context) {
	limit := newRateLimit()
	query, answer := make([]byte, maxUDP), make([]byte, maxUDP)
	for {
		n, session, err := dns.ReadFromSessionUDP(s.udp, query)
		if err != nil {
			if !s.pauseAfter(ctx, err) {
				return
			}
			continue
		}

		client, size := session.RemoteAddr(), 0
		if limit.allow(addrOf(client), time.Now()) {
			size = maxUDP
		}
		if wire := s.answer(answer, query[:n], size, func() netip.Addr { return s.addrFor(client) }); wire != nil {
			_, _ = dns.WriteToSessionUDP(s.udp, wire, session) // if the write fails, the client asks again
		}
	}
}

// answer returns the answer of the current zone to a query, or nil, and counts the answer in the
// metrics. The arguments are those of zone.answerQuery.
func (s *Server) answer(buf, query []byte, limit int, self func() netip.Addr) []byte {
	r := s.zone.Load().answerQuery(buf, query, limit, rand.Int(), self)
	s.metrics.countAnswer(r, limit == 0)
	return r.wire
}

// addrFor returns the address at which a client of the UDP socket reaches this server. If the
// socket listens on all of the machine's addresses, it is the one from which the machine sends to
// the client.
func (s *Server) addrFor(client net.Addr) netip.Addr {
	own := addrOf(s.udp.LocalAddr())
	if !own.IsUnspecified() {
		return own
	}
	conn, err := net.Dial("udp", client.String()) // only looks up the route, and sends nothing
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	return addrOf(conn.LocalAddr())
}

// addrOf returns the IP address of one end of a connection.
func addrOf(end net.Addr) netip.Addr {
	all, ok := end.(interface{ AddrPort() netip.AddrPort })
	if !ok {
		return netip.Addr{}
	}
	return all.AddrPort().Addr().Unmap().WithZone("")
}

const errorPause = 100 * time.Millisecond

// pauseAfter waits briefly after a socket error, which may be temporary. It returns false if the server
// is shutting down.
func (s *Server) pauseAfter(ctx context.Context, err error) bool {
	if errors.Is(err, net.ErrClosed) {
		return false
	}
	s.log.Debug("a DNS socket failed", "err", err)
	return wait.Sleep(ctx, errorPause)
}
