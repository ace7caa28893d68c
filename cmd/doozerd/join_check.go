package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"syscall"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozerd/internal/setup"
	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
)

// checkPlan returns all reasons why a planned node could not start.
func (v *joinVerb) checkPlan(ctx context.Context, plan *setup.Plan, log *slog.Logger) error {
	opt, wrong := plannedOptions(v.machine.Path(setup.SettingsFile), plan.Text(setup.SettingsFile))
	if opt == nil {
		return wrong
	}
	copies, remove, err := v.machine.StageTLS(plan)
	defer remove()
	if err == nil {
		opt.peer.Secrets, err = access.FromEnv(v.cluster.Secret)
	}
	if err != nil {
		return errors.Join(wrong, err)
	}

	if opt.openWrites {
		opt.peer.Secrets = opt.peer.Secrets.Optional()
	}

	doubts := opt.doubtSizes()
	if opt.given["max-bytes"] && v.warnOfLimit(ctx, opt.peer.MaxBytes) {
		delete(doubts, "max-bytes")
	}
	v.warn(strings.Join(slices.Sorted(maps.Values(doubts)), "\n"))

	staged := *opt
	staged.tls.CA, staged.caKey = cmp.Or(copies[opt.tls.CA], opt.tls.CA), cmp.Or(copies[opt.caKey], opt.caKey)
	err = errors.Join(v.checkPorts(ctx, opt), checkNode(ctx, &staged, true, log))
	if v.dir == "" {
		err = errors.Join(err, checkJournalUnit(ctx, opt.peer.Recover, !v.noStart))
	}
	if err != nil {
		const cannot = "the node could not start: "
		text := cannot + strings.ReplaceAll(err.Error(), "\n", "\n"+cannot)
		for path, staged := range copies {
			text = strings.ReplaceAll(text, staged, path)
		}
		err = errors.New(text)
	}
	return errors.Join(wrong, err)
}

// warnOfLimit warns if maxBytes is below the current size of the tree. It asks only nodes that the
// machine already knows.
func (v *joinVerb) warnOfLimit(ctx context.Context, maxBytes int64) (warned bool) {
	m := v.machine
	if !m.IsNode() {
		return false
	}
	ctx, cancel := wait.WithStepLimit(ctx, joinProbe, context.DeadlineExceeded)
	defer cancel()
	addrs := append([]string{dialable(m.Listens())}, m.Peers()...)
	// The error is ignored, because the cluster may be down.
	_ = askCluster(ctx, nodeLogin(m), addrs, func(ctx context.Context, c *client.Client) error {
		st, err := c.Status(ctx)
		if err == nil {
			why := health.LimitBelowTree(maxBytes, st)
			v.warn(why)
			warned = why != ""
		}
		return err
	})
	return warned
}

// checkSecretsFile returns an error if systemd would not read the secrets as they are planned.
func (v *joinVerb) checkSecretsFile(plan *setup.Plan) error {
	path := v.machine.Path(setup.SecretsFile)
	if v.dir == "" && !slices.Contains(v.machine.Changed(plan), setup.SecretsFile) {
		return secrets.CheckUnitFile(path, v.warn) // the file is not rewritten, so check it as it is on disk
	}
	return secrets.CheckUnitText(path, plan.Text(setup.SecretsFile), v.warn)
}

// plannedOptions parses the text of a settings file as a node does. To report all errors at once, it
// drops each optional setting that causes an error, and tries again. The options are nil if an error
// remains.
func plannedOptions(path, text string) (*options, error) {
	all, wrong := settings.Places{FileFlag: "config"}.ParseFile(new(options).flagSet(), path, text)
	wrong = errors.Join(wrong, refuseStoredDecisions(all))
	all, _ = withoutEmpty(all)
	for {
		opt, err := buildOptions(settings.Args(all))
		if err == nil {
			return opt, wrong
		}
		wrong = errors.Join(wrong, err)
		i := slices.IndexFunc(all, func(s settings.Setting) bool {
			others := slices.DeleteFunc(slices.Clone(all), func(other settings.Setting) bool { return other == s })
			_, without := buildOptions(settings.Args(others))
			return !settings.NodeRow(s.Flag).Has(settings.FindsNode) && fmt.Sprint(without) != err.Error()
		})
		if i < 0 {
			return nil, wrong
		}
		all = slices.Delete(all, i, i+1)
	}
}

// checkPorts returns an error for each address at which the node could not listen after a restart. A
// port that the running node itself occupies is not an error.
func (v *joinVerb) checkPorts(ctx context.Context, opt *options) (wrong error) {
	m := v.machine
	var held []string
	if v.isRunning(ctx) {
		held = []string{m.Listens(), cmp.Or(m.Setting("http"), ":"+webPort), m.Setting("dns"), m.Setting("etcd")}
		held = append(held, runningAddrs(ctx, m, opt.peer.Addr)...)
	}
	planned := map[string]string{"listen": opt.peer.Addr, "http": opt.web, "dns": opt.dns.Addr, "etcd": opt.etcd.addr}
	for _, name := range settings.NodeNames(settings.Listens) {
		addr := planned[name]
		if addr == "" || name == "http" && !opt.webGiven {
			continue
		}
		err := errors.Unwrap(cannotListen(addr))
		if err == nil && name == "dns" {
			err = cannotListenUDP(addr)
		}
		switch inUse := errors.Is(err, syscall.EADDRINUSE); {
		case err == nil, inUse && slices.ContainsFunc(held, func(own string) bool { return overlap(own, addr) }):
		// Only warn: the node starts without etcd's port, and keeps trying to open it.
		case inUse && name == "etcd" && held != nil:
			v.warn("a program listens at " + addr + ": stop it before the restart, or the node cannot serve etcd's clients")
		case inUse && name == "listen":
			wrong = errors.Join(wrong, fmt.Errorf("a program listens at %s, perhaps a node of another cluster", addr))
		default:
			wrong = errors.Join(wrong, fmt.Errorf("-%s: %w", name, err))
		}
	}
	if overlap(opt.web, opt.peer.Addr) && opt.webGiven || overlap(opt.dns.Addr, opt.peer.Addr) || overlap(opt.dns.Addr, opt.web) {
		wrong = errors.Join(wrong, errors.New("-listen, -http and -dns need different ports"))
	}
	return wrong
}

// cannotListenUDP returns the error of opening a UDP socket at an address, or nil.
func cannotListenUDP(addr string) error {
	conn, err := net.ListenPacket("udp", addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

// runningAddrs asks the machine's node at which addresses it listens. Between a join and the restart
// they differ from the installed settings, and a second join may change the settings back to them.
// planned is the new value of -listen.
func runningAddrs(ctx context.Context, m *setup.Machine, planned string) (addrs []string) {
	for _, addr := range slices.Compact([]string{m.Listens(), planned}) {
		st := askOwnNode(ctx, m, addr)
		if st == nil {
			continue
		}
		addrs = append(addrs, addr, fmt.Sprint(":", st.HTTPPort))
		if st.Etcd != nil {
			addrs = append(addrs, st.Etcd.URL[max(0, strings.LastIndex(st.Etcd.URL, ":")):])
		}
	}
	return addrs
}

// askOwnNode returns the status of the machine's node if it listens at addr. Otherwise it returns nil.
func askOwnNode(ctx context.Context, m *setup.Machine, addr string) *client.Status {
	id, _ := journal.ReadID(m.DataDir) // "" if there is no journal
	st, err := askStatus(ctx, nodeLogin(m), dialable(addr))
	if err != nil || addr != m.Listens() && (id == "" || st.Recovery == nil || st.Recovery.Journal != id) {
		return nil
	}
	return st
}

// isRunning reports whether the machine's node or backup runs.
func (v *joinVerb) isRunning(ctx context.Context) bool {
	m := v.machine
	return m.MayHaveNode() && (journal.InUse(m.DataDir) || !v.backup && doozerdListens(ctx, m.Listens(), nodeTLS(m)))
}

// askNewPeers asks for the HTTP ports of the peers that the cluster file adds to this machine's current
// settings. It omits peers that do not answer, and asks none if the machine has no peers yet.
func (v *joinVerb) askNewPeers(ctx context.Context) map[string]int {
	ports, known := make(map[string]int), v.machine.Peers()
	for _, addr := range v.cluster.Peers {
		if known == nil || slices.Contains(known, addr) {
			continue
		}
		ctx, cancel := wait.WithStepLimit(ctx, joinProbe, context.DeadlineExceeded)
		if st, err := askStatus(ctx, nodeLogin(v.machine), addr); err == nil {
			ports[addr] = st.HTTPPort
		}
		cancel()
	}
	return ports
}

// overlap reports whether listeners at a and b would need the same port. It resolves host names, and
// returns false for an invalid address.
func overlap(a, b string) bool {
	x, badA := net.ResolveTCPAddr("tcp", a)
	y, badB := net.ResolveTCPAddr("tcp", b)
	return badA == nil && badB == nil && sharePort(x.String(), y.String())
}
