package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ha/doozer/cmd/internal/etcdchild"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/peer"
)

// etcdOptions are the settings of the port that serves etcd's API. The port is off if addr is empty.
type etcdOptions struct {
	addr  string
	ca    string // the CA file for client certificates, which identify users
	certs bool   // a client certificate replaces the login
	flags string // further flags of doozer-etcd
}

// placeEtcd checks the settings of etcd's port, except for -etcdflags, which doozer-etcd checks. An
// address without a host gets the host of -listen, so that etcd's port is reachable from the same
// networks as the node's own port.
func (opt *options) placeEtcd() error {
	switch {
	case opt.etcd == etcdOptions{}:
		return nil
	case opt.etcd.addr == "":
		return errors.New("-etcdca, -etcdcerts and -etcdflags need -etcd")
	case opt.etcd.ca != "" && opt.tls.CA == "":
		return errors.New("-etcdca needs TLS: without that, clients present no certificate")
	case opt.etcd.ca != "" && opt.openWrites:
		return etcdchild.ErrOpenUserCA
	case opt.etcd.certs && !opt.peer.ClientKeys:
		return errors.New("-etcdcerts needs -tlsclients. To admit a program such as kube-apiserver, use -etcdca instead")
	}

	host, err := hostport.HostOf(opt.etcd.addr)
	if err != nil {
		return fmt.Errorf("-etcd: %w", err)
	}
	if host == "" {
		_, port, _ := net.SplitHostPort(opt.etcd.addr)
		host, _, _ = net.SplitHostPort(opt.peer.Addr) // an invalid -listen is reported by the node's own check
		opt.etcd.addr = net.JoinHostPort(host, port)
	}
	for _, own := range []string{opt.peer.Addr, opt.web, opt.dns.Addr} {
		if sharePort(opt.etcd.addr, own) {
			return fmt.Errorf("-etcd: the node itself listens at %.100s: use another port, as in :2379", own)
		}
	}
	return nil
}

// sharePort reports whether listeners at two addresses would need the same port.
func sharePort(a, b string) bool {
	hostA, portA, _ := net.SplitHostPort(a)
	hostB, portB, _ := net.SplitHostPort(b)
	return portA == portB && portA != "0" &&
		(hostA == hostB || hostport.IsWildcard(hostA) || hostport.IsWildcard(hostB))
}

// etcdSettings returns the settings of doozer-etcd for a node that clients reach at addr. The port for
// etcd's clients inherits the node's TLS settings and login requirement, but not its limits on clients
// and watches.
func (opt *options) etcdSettings(addr string) etcdchild.Settings {
	listens := opt.peer.Addr
	if host, port, _ := net.SplitHostPort(listens); port == "0" {
		_, port, _ = net.SplitHostPort(addr)
		listens = net.JoinHostPort(host, port)
	}

	return etcdchild.Settings{
		Listen:      opt.etcd.addr,
		Flags:       strings.Fields(opt.etcd.flags),
		Node:        addr,
		NodeListens: listens,
		Secret:      os.Getenv(secretenv.RWVariable), // readSecrets has copied secrets from files into the environment.
		OldSecret:   os.Getenv(secretenv.OldRWVariable),
		TLS:         opt.tls,
		Issuer:      opt.issuer(),
		ClientCerts: opt.peer.ClientKeys,
		Logins:      opt.peer.Secrets.Everybody() < access.Write,
		CertsLogIn:  opt.etcd.certs,
		UserCA:      opt.etcd.ca,
		LogLevel:    opt.level,
		LogFormat:   opt.logFormat,
	}
}

// etcdProgram returns how to start doozer-etcd, with a limit for its heap.
func etcdProgram(heap int64) etcdchild.Program {
	return etcdchild.Program{Find: findEtcd, Env: childEnvironment(heap), Children: children, LogFile: os.Stderr}
}

// findEtcd returns the path of doozer-etcd.
func findEtcd() (string, error) { return findProgram("-etcd", etcdchild.ProgramName) }

// checkEtcd returns an error if doozer-etcd could not serve. If the node is running, its own doozer-etcd
// may already occupy the port.
func checkEtcd(ctx context.Context, opt *options, running bool, log *slog.Logger) error {
	if opt.etcd.addr == "" {
		return nil
	}
	if _, err := findEtcd(); err != nil {
		return err
	}
	// -etcdca needs a secret. Skip this test with -secrets: the secret may be in a file that only root
	// can read.
	if opt.etcd.ca != "" && opt.secretsFile == "" && !opt.peer.Secrets.Guarded() {
		return etcdchild.ErrOpenUserCA
	}
	if err := etcdProgram(noHeapLimit).Check(ctx, opt.etcdSettings(opt.peer.Addr)); err != nil {
		return fmt.Errorf("-etcd: %w", err)
	}

	opt.warnOfOpenEtcd(log)
	l, err := net.Listen("tcp", opt.etcd.addr)
	switch {
	case err == nil:
		return l.Close()
	case running && isTaken(opt.etcd.addr):
		return nil
	}
	return fmt.Errorf("-etcd: %w", err)
}

// warnOfOpenEtcd logs a warning if -etcdcerts is set. It also warns if the node's only protection is a
// loopback address in -listen, while other machines can reach the -etcd address.
func (opt *options) warnOfOpenEtcd(log *slog.Logger) {
	if opt.etcd.certs {
		log.Warn("-etcdcerts gives every certificate from -tlsca all of etcd's keys, also that of a monitor or a browser: " +
			"use -etcdca, as in doozer help doc/etcd.md#certificates")
	}
	isLocal := func(addr string) bool {
		at, err := net.ResolveTCPAddr("tcp", addr)
		return err == nil && at.IP.IsLoopback()
	}
	open := opt.peer.Secrets.Everybody() == access.Write && !opt.peer.ClientKeys
	if open && isLocal(opt.peer.Addr) && !isLocal(opt.etcd.addr) {
		log.Warn("other machines can read and write all of etcd's keys, although -listen is only for this machine: "+
			"set "+secretenv.RWVariable+", or leave out the host of -etcd", "etcd", opt.etcd.addr)
	}
}

// etcdPart runs doozer-etcd from the time when the node first serves. Until then the port is closed, so
// that clients use their other endpoints. doozer-etcd stops after the node, so it still serves during a
// graceful shutdown. Its failures never end the node, because the quorum may depend on the node. A nil
// etcdPart does nothing.
type etcdPart struct {
	opt     *options
	program etcdchild.Program
	log     *slog.Logger
	child   etcdchild.Supervisor

	life    context.Context
	end     context.CancelFunc
	started sync.Once
	running sync.WaitGroup
}

// newEtcdPart returns nil if there is to be no port for etcd's clients. Otherwise it adds the state
// of the port to the node's status.
func newEtcdPart(opt *options, cfg *peer.Config, heap int64) *etcdPart {
	if opt.etcd.addr == "" || opt.restored != nil {
		return nil
	}
	e := &etcdPart{opt: opt, program: etcdProgram(heap), log: cfg.Log}
	e.life, e.end = context.WithCancel(context.Background())
	e.program.Questions = etcdchild.NewQuestions()
	cfg.Etcd, cfg.EtcdLoad, cfg.EtcdWatches = e.child.Status, e.child.Load, e.program.Questions.Watches

	opt.warnOfOpenEtcd(e.log)
	// Report a missing program now: the node may wait for a long time before it starts doozer-etcd.
	if _, err := findEtcd(); err != nil {
		e.log.Error("etcd's port cannot be served", "err", err)
	}
	return e
}

// metrics returns doozer-etcd's metrics, which the node serves with its own.
func (e *etcdPart) metrics() []prometheus.Collector {
	if e == nil {
		return nil
	}
	return e.child.Metrics()
}

// start starts doozer-etcd for a node that clients reach at addr, unless it was started before.
func (e *etcdPart) start(addr string) {
	if e == nil {
		return
	}
	e.started.Do(func() {
		run := func(ctx context.Context, hear func(etcdchild.Report)) error {
			return e.program.Run(ctx, e.opt.etcdSettings(addr), hear)
		}
		e.running.Go(func() { e.child.Keep(e.life, e.log, run) })
	})
}

// stop returns when doozer-etcd has ended.
func (e *etcdPart) stop() {
	if e != nil {
		e.end()
		e.running.Wait()
	}
}
