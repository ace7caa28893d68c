package admin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"flag"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/localfile"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/wait"
)

// ClientFileVerb is "doozer client-file".
var ClientFileVerb = subcmd.Verb{
	Name: "client-file", Args: "refresh [file]", Min: 1, Max: 2, Connects: true, ChoosesCluster: true,
	Brief: "update the addresses and CAs in a client file",
	Help: `Connects with a client file, by default the one that doozer uses, and updates
the file with the present members and CAs. The secret stays. Any user may do
that. Prints each change, or "unchanged".

    $ doozer client-file refresh web.client
    removed 10.0.0.3:8046
    added 10.0.0.4:8046

- Other addresses, such as a load balancer's, stay if they answer. A load
  balancer that is the file's only URL always stays.
- If no address of a file with a CA works, name a node with -a.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		isDryRun := fs.Bool("n", false, "only print the changes")
		return func(ctx context.Context, inv *subcmd.Invocation, args []string) error {
			if args[0] != "refresh" {
				return subcmd.UsageError("usage: doozer client-file refresh [file]")
			}
			if err := chooseFileToRefresh(inv, subcmd.ArgOr(args, 1, "")); err != nil {
				return err
			}
			return refreshClientFile(ctx, inv, *isDryRun)
		}
	},
	Complete: subcmd.ByPosition(subcmd.OneOf("refresh"), subcmd.LocalFile),
}

// chooseFileToRefresh reads the client file to refresh, and sets the address to dial. Here -a may name a
// node that the file does not list, because the file's CA verifies that node before the secret is sent.
func chooseFileToRefresh(inv *subcmd.Invocation, path string) error {
	inv.File.Path = cmp.Or(path, inv.File.Path)
	listed, err := inv.File.Choose("", &inv.TLS)
	switch {
	case err != nil:
		return err
	case inv.File.File == nil:
		return subcmd.UsageError("no client file is in use: name one")
	case inv.Addrs == 0:
		inv.Addr = listed
	// Check -a as usual if the file has no CA, or if -a is a URI, which can name another CA.
	case len(inv.File.File.CAs) == 0 || strings.Contains(inv.Addr, "?"):
		inv.File.Path = inv.File.File.Path
		return inv.ChooseCluster()
	}
	return nil
}

// refreshClientFile replaces the chosen file, unless it is up to date.
func refreshClientFile(ctx context.Context, inv *subcmd.Invocation, isDryRun bool) error {
	old := inv.File.File
	path, err := localfile.ResolveLinks(old.Path)
	if err != nil {
		return err
	}
	if err := inv.Connect(ctx, false); err != nil {
		return err
	}
	fresh, err := refreshed(ctx, inv, old, clientfile.Cluster.Refresh)
	if err != nil {
		return err
	}

	changes := describeFileChanges(old, fresh)
	if changes != "" && !isDryRun {
		err := localfile.Replace(path, cli.FileMode{}, []byte(fresh.EditedText()), func(staged string) error {
			if now, err := clientfile.Read(path); err != nil || now.EditedText() != old.EditedText() {
				return subcmd.Mismatchf("another program has just changed it: try again")
			}
			_, err := clientfile.Read(staged)
			return err
		})
		if err != nil {
			return fmt.Errorf("writing %s: %w", old.Path, err)
		}
	}
	return inv.Printf("%s", cmp.Or(changes, "unchanged\n"))
}

// describeFileChanges returns a line for each address and CA that only one of two files has.
func describeFileChanges(old, fresh *clientfile.File) string {
	before, after := slices.Concat(old.Nodes, old.URLs, old.CAs), slices.Concat(fresh.Nodes, fresh.URLs, fresh.CAs)
	var b strings.Builder
	list := func(change string, items []string) {
		for _, item := range items {
			if block, _ := pem.Decode([]byte(item)); block != nil {
				item = fmt.Sprintf("the CA with SHA-256 %X", sha256.Sum256(block.Bytes))
			}
			fmt.Fprintln(&b, change, item)
		}
	}
	list("removed", clientfile.Without(before, after))
	list("added", clientfile.Without(after, before))
	return b.String()
}

// refreshRule computes a client file with the cluster's present addresses and CAs. It is
// clientfile.Cluster.Refresh for an existing file, or Derive for a new one.
type refreshRule func(clientfile.Cluster, clientfile.File) (_ *clientfile.File, warnings []string)

// refreshed returns a client file with the present addresses and CAs, and prints the warnings.
func refreshed(
	ctx context.Context, inv *subcmd.Invocation, f *clientfile.File, rule refreshRule,
) (*clientfile.File, error) {
	own, err := inv.Client.Status(ctx) // behind a load balancer, this may be the only reachable node
	if err != nil {
		return nil, err
	}

	// Probe the known addresses concurrently with surveyNodes, so that the two timeouts for an
	// unreachable node overlap.
	probes := prober{inv: inv, answers: make(map[string]string)}
	var probing sync.WaitGroup
	probing.Go(func() {
		// On an error, the members that surveyNodes finds are still probed below.
		registered, _ := readNodeAddrs(ctx, inv, client.Local())
		probes.probeNew(ctx, slices.Concat(f.Nodes, f.URLs, registered), slices.Concat(own.CAs, f.CAs))
	})
	cl, err := surveyNodes(ctx, inv, inv.Timeouts.Node)
	probing.Wait()
	if err != nil {
		return nil, err
	}
	if cl.quorum != nil { // without quorum, the list of members may be stale
		return nil, cl.quorum
	}

	found, scheme := clientfile.Cluster{CAs: own.CAs}, "http://"
	if len(f.CAs) > 0 || inv.TLS.CA != "" { // -tlsca also applies to a file without a CA
		scheme = "https://"
	}
	for _, n := range cl.members() {
		host, _, err := net.SplitHostPort(n.Addr)
		if err != nil { // a member has no address until it rejoins after a recovery
			continue
		}
		m := clientfile.Member{Addr: n.Addr}
		if n.Answers {
			found.CAs = append(found.CAs, n.Says.CAs...)
		}
		if n.Answers && n.Says.HTTPPort != 0 {
			m.URL = scheme + net.JoinHostPort(host, strconv.Itoa(n.Says.HTTPPort))
		}
		found.Members = append(found.Members, m)
	}
	nodes, urls := found.Addresses()
	probes.probeNew(ctx, slices.Concat(f.Nodes, f.URLs, nodes, urls), slices.Concat(found.CAs, f.CAs))
	found.Answers = probes.answers
	// The only address that this command has dialed works, even if a load balancer there has passed the
	// probes to a dead node.
	if _, isProbed := found.Answers[inv.Addr]; !isProbed && slices.Contains(f.Nodes, inv.Addr) {
		found.Answers[inv.Addr] = ""
	}

	fresh, warnings := rule(found, *f)
	for _, warning := range warnings {
		inv.Warn("%s", warning)
	}
	return fresh, ctx.Err()
}

// prober finds the addresses and URLs that answer.
type prober struct {
	inv     *subcmd.Invocation
	answers map[string]string // maps each reachable address and URL to the CA that verifies it, or to "" without TLS
	settled []string          // the addresses whose probe has succeeded or timed out
}

// probeNew probes the addresses that are not in p.settled. An address that failed without a timeout is
// probed again by the next call, which may have more CAs.
func (p *prober) probeNew(ctx context.Context, addrs, cas []string) {
	var mu sync.Mutex
	var probes sync.WaitGroup
	for _, addr := range clientfile.Without(addrs, p.settled) {
		probes.Go(func() {
			ctx, cancel := p.inv.WithProbeLimit(ctx)
			defer cancel()
			ca, err := probeAddress(ctx, p.inv, addr, cas)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				p.answers[addr] = ca
			}
			if err == nil || ctx.Err() != nil {
				p.settled = append(p.settled, addr)
			}
		})
	}
	probes.Wait()
}

// probeAddress connects to an address or URL, and returns the first of the CAs that verifies it. It
// sends no secret, because a retired address may belong to a stranger by now.
func probeAddress(ctx context.Context, inv *subcmd.Invocation, addr string, cas []string) (ca string, err error) {
	if u, err := url.Parse(addr); err == nil && u.Host != "" {
		addr = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), u.Scheme))
	}
	dial := inv.Dial
	if dial == nil {
		dial = lookup.Dial
	}
	nc, err := dial(ctx, "tcp", addr)
	if err != nil {
		return "", err
	}
	defer nc.Close()
	wait.NextStep(ctx)
	if len(cas) == 0 {
		return "", nil
	}

	cfg := &tls.Config{RootCAs: x509.NewCertPool()}
	cfg.RootCAs.AppendCertsFromPEM([]byte(strings.Join(cas, "")))
	cfg.ServerName, _, _ = net.SplitHostPort(addr)
	conn := tls.Client(nc, cfg)
	if err := conn.HandshakeContext(ctx); err != nil {
		return "", err
	}
	for _, ca := range cas {
		for _, chain := range conn.ConnectionState().VerifiedChains {
			if ca == string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: chain[len(chain)-1].Raw})) {
				return ca, nil
			}
		}
	}
	return "", nil
}
