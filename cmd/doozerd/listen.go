package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/peer"
)

// A killed node keeps its ports until the kernel has ended all of its threads and freed its memory. That
// can take longer than starting the next node, so a starting node waits for its ports.
const (
	portsWait         = 2 * time.Second
	bindRetryInterval = 10 * time.Millisecond // the pause between two attempts to listen
)

// awaitPorts waits for up to portsWait until no other process uses the addresses in the options. If an
// address stays in use, the later attempt to listen reports that.
func awaitPorts(ctx context.Context, opt *options, log *slog.Logger) {
	ctx, cancel := wait.WithStepLimit(ctx, portsWait, context.DeadlineExceeded)
	defer cancel()
	addrs := []string{opt.peer.Addr}
	if opt.web != "" && opt.webGiven {
		addrs = append(addrs, opt.web)
	}
	if opt.dns.Addr != "" {
		addrs = append(addrs, opt.dns.Addr)
	}

	for _, addr := range slices.Concat(addrs, opt.peer.Attach) {
		opt.resolver.Prefetch(addr)
	}
	for _, named := range addrs {
		addr, err := opt.resolver.ListenAddr(ctx, named)
		if err != nil {
			continue
		}
		if isTaken(addr) {
			log.Debug("waiting for the process that has this address to exit", "addr", addr)
		}
		for isTaken(addr) && ctx.Err() == nil {
			wait.Sleep(ctx, bindRetryInterval)
		}
	}
}

// isTaken reports whether another process listens at an address.
func isTaken(addr string) bool { return errors.Is(cannotListen(addr), syscall.EADDRINUSE) }

// maxPorts is how many consecutive ports the web UI tries if -http was not given.
const maxPorts = 100

// listenPage listens at the web UI's address. If -http was not given and the default port is in use, it
// takes the next free port. It returns nil if the web UI is off.
func listenPage(opt *options) (net.Listener, error) {
	if opt.web == "" {
		return nil, nil
	}
	l, err := opt.resolver.Listen(context.Background(), opt.web)
	if err != nil && opt.webGiven {
		return nil, fmt.Errorf("the web UI (-http): %w", err)
	}

	host, text, _ := net.SplitHostPort(opt.web) // only used after EADDRINUSE, which implies a valid address
	first, _ := strconv.Atoi(text)
	for port := first + 1; port < first+maxPorts && errors.Is(err, syscall.EADDRINUSE); port++ {
		l, err = opt.resolver.Listen(context.Background(), net.JoinHostPort(host, strconv.Itoa(port)))
	}
	if errors.Is(err, syscall.EADDRINUSE) {
		err = fmt.Errorf("no port is free: %w", err)
	}
	if err != nil {
		return nil, cmp.Or(cannotListen(opt.peer.Addr),
			fmt.Errorf("the web UI, at the host of -listen (-http sets another address): %w", err))
	}
	return l, nil
}

// cannotListen tries to listen at addr, and returns the error, labelled with -listen, or nil. An
// unusable -listen also explains why the web UI, which defaults to the same host, cannot listen.
func cannotListen(addr string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return fmt.Errorf("-listen: %w", err)
	}
	l.Close()
	return nil
}

// reachability checks whether other machines can reach a node.
type reachability struct {
	resolve func(network, addr string) (*net.TCPAddr, error) // resolves an address as net.Listen does
	local   func() ([]net.Addr, error)                       // this machine's addresses
}

// checkLookupsWait is how long the checks of a start wait for all lookups together.
const checkLookupsWait = 2 * time.Second

// reachabilityAtStart returns a reachability whose DNS lookups fail after checkLookupsWait. Its checks
// only find configuration mistakes, so a slow name server must not delay the node.
func (opt *options) reachabilityAtStart() reachability {
	end := time.Now().Add(checkLookupsWait)
	resolve := func(network, addr string) (*net.TCPAddr, error) {
		ctx, cancel := context.WithDeadline(context.Background(), end)
		defer cancel()
		addr, err := opt.resolver.ListenAddr(ctx, addr)
		if err != nil {
			return nil, err
		}
		return net.ResolveTCPAddr(network, addr)
	}
	return reachability{resolve, net.InterfaceAddrs}
}

// checkLoopback warns if a node listens only on loopback, though its settings are for a node that
// others reach: -listen has the name of the machine, which /etc/hosts often maps to a loopback address,
// or -peers names other machines. It returns an error if the node could never start, because it founds
// a cluster with others that cannot reach it.
func (r reachability) checkLoopback(cfg *peer.Config, log *slog.Logger) error {
	at, err := r.resolve("tcp", cfg.Addr)
	if err != nil || !at.IP.IsLoopback() || cfg.Advertise != "" {
		return nil // an invalid address is reported later, when the node listens
	}

	host, port, _ := net.SplitHostPort(cfg.Addr) // resolve has accepted the address
	named := net.ParseIP(host) == nil && !strings.Contains(host, "localhost")
	remote := slices.ContainsFunc(cfg.Attach, r.isRemote)
	if !named && !remote {
		return nil
	}

	why := "-listen " + cfg.Addr + " listens at " + at.IP.String() + " alone, where other machines cannot reach the node: " +
		"give -listen its IP address, or -listen :" + port + " and -advertise"
	if remote && cfg.Members > 0 && slices.Contains(cfg.Attach, cfg.Addr) {
		return errors.New(why)
	}
	log.Warn(why)
	return nil
}

// checkCertificate returns an error if the certificate of a node that listens at all addresses of the
// machine, as with "-listen :8046", is for another machine. The addresses of -peers that lead to this
// node show where others dial it. Package peer checks the certificate of a node whose address is
// explicit.
func (r reachability) checkCertificate(cfg *peer.Config) error {
	host, port, err := net.SplitHostPort(cfg.Addr)
	if err != nil || cfg.Keys == nil || cfg.Advertise != "" || !hostport.IsWildcard(host) {
		return nil
	}

	for _, addr := range cfg.Attach {
		dialed, at, err := net.SplitHostPort(addr)
		if err != nil || at != port || !r.isOwn(addr) {
			continue
		}
		if err := cfg.Keys.At(dialed); err != nil {
			return err
		}
	}
	return nil
}

// isOwn reports whether an address belongs to this machine.
func (r reachability) isOwn(addr string) bool {
	at, err := r.resolve("tcp", addr)
	if err != nil || at.IP == nil {
		return false
	}
	own, err := r.local()
	return err == nil && (at.IP.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
		ip, ok := a.(*net.IPNet)
		return ok && ip.IP.Equal(at.IP)
	}))
}

// ownIP returns the IP address of addr if it belongs to this machine and is not loopback, or else "".
func (r reachability) ownIP(addr string) string {
	at, err := r.resolve("tcp", addr)
	if err != nil || at.IP.IsLoopback() || !r.isOwn(at.String()) {
		return ""
	}
	return at.IP.String()
}

// isRemote reports whether an address is known to belong to another machine.
func (r reachability) isRemote(addr string) bool {
	at, err := r.resolve("tcp", addr)
	if err != nil || at.IP == nil {
		return false
	}
	_, err = r.local()
	return err == nil && !r.isOwn(addr)
}
