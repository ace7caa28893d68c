package main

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

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/wait"
)

var clientFileVerb = verb{
	name: "client-file", args: "refresh [file]", min: 1, max: 2, connects: true, choosesCluster: true,
	brief: "update the addresses and CAs in a client file",
	help: `Connects with a client file, by default the one that doozer uses, and updates
the file with the present members and CAs. The secret stays. Any user may do
that. Prints each change, or "unchanged".

    $ doozer client-file refresh web.client
    removed 10.0.0.3:8046
    added 10.0.0.4:8046

- Other addresses, such as a load balancer's, stay if they answer. A load
  balancer that is the file's only URL always stays.
- If no address of a file with a CA works, name a node with -a.
`,
	setup: func(fs *flag.FlagSet) action {
		isDryRun := fs.Bool("n", false, "only print the changes")
		return func(ctx context.Context, inv *invocation, args []string) error {
			if args[0] != "refresh" {
				return usageError("usage: doozer client-file refresh [file]")
			}
			if err := inv.chooseFileToRefresh(argOr(args, 1, "")); err != nil {
				return err
			}
			return inv.refreshClientFile(ctx, *isDryRun)
		}
	},
	complete: byPosition(oneOf("refresh"), localFile),
}

// chooseFileToRefresh is like chooseCluster. -a may name a node that the file does not list, because
// the file's CA verifies that node before it gets the secret.
func (inv *invocation) chooseFileToRefresh(path string) error {
	inv.file.Path = cmp.Or(path, inv.file.Path)
	listed, err := inv.file.Choose("", &inv.tls)
	switch {
	case err != nil:
		return err
	case inv.file.File == nil:
		return usageError("no client file is in use: name one")
	case inv.addrs == 0:
		inv.addr = listed
	case len(inv.file.File.CAs) == 0 || strings.Contains(inv.addr, "?"): // a URI can name another CA
		inv.file.Path = inv.file.File.Path
		return inv.chooseCluster()
	}
	return nil
}

// refreshClientFile replaces the chosen file, unless it is up to date.
func (inv *invocation) refreshClientFile(ctx context.Context, isDryRun bool) error {
	old := inv.file.File
	path, err := resolveLinks(old.Path)
	if err != nil {
		return err
	}
	if err := inv.connect(ctx, false); err != nil {
		return err
	}
	fresh, err := inv.refreshed(ctx, old, clientfile.Cluster.Refresh)
	if err != nil {
		return err
	}

	changes := describeFileChanges(old, fresh)
	if changes != "" && !isDryRun {
		err := replaceFile(path, cli.FileMode{}, []byte(fresh.EditedText()), func(staged string) error {
			if now, err := clientfile.Read(path); err != nil || now.EditedText() != old.EditedText() {
				return mismatchf("another program has just changed it: try again")
			}
			_, err := clientfile.Read(staged)
			return err
		})
		if err != nil {
			return fmt.Errorf("writing %s: %w", old.Path, err)
		}
	}
	return inv.printf("%s", cmp.Or(changes, "unchanged\n"))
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

// refreshRule is clientfile.Cluster.Refresh or Derive.
type refreshRule func(clientfile.Cluster, clientfile.File) (_ *clientfile.File, warnings []string)

// refreshed returns a client file with the present addresses and CAs, and prints the warnings.
func (inv *invocation) refreshed(ctx context.Context, f *clientfile.File, rule refreshRule) (*clientfile.File, error) {
	cl, err := inv.surveyNodes(ctx, inv.timeouts.node)
	if err != nil {
		return nil, err
	}
	if cl.quorum != nil { // the list of members may be old
		return nil, cl.quorum
	}
	own, err := inv.client.Status(ctx) // behind a load balancer no other node answers
	if err != nil {
		return nil, err
	}

	found, scheme := clientfile.Cluster{CAs: own.CAs}, "http://"
	if len(f.CAs) > 0 || inv.tls.CA != "" { // -tlsca also applies to a file without a CA
		scheme = "https://"
	}
	for _, n := range cl.members() {
		host, _, err := net.SplitHostPort(n.Addr)
		if err != nil { // it has not returned since a recovery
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
	found.Answers = inv.probeAddresses(ctx, slices.Concat(f.Nodes, f.URLs, nodes, urls), slices.Concat(found.CAs, f.CAs))

	fresh, warnings := rule(found, *f)
	for _, warning := range warnings {
		inv.warn("%s", warning)
	}
	return fresh, ctx.Err()
}

// probeAddresses returns clientfile.Cluster.Answers.
func (inv *invocation) probeAddresses(ctx context.Context, addrs, cas []string) map[string]string {
	answers := make(map[string]string)
	var mu sync.Mutex
	var probes sync.WaitGroup
	for _, addr := range clientfile.Without(addrs, nil) {
		probes.Go(func() {
			ctx, cancel := inv.withProbeLimit(ctx)
			defer cancel()
			if ca, err := inv.probeAddress(ctx, addr, cas); err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers[addr] = ca
			}
		})
	}
	probes.Wait()
	return answers
}

// probeAddress connects to an address or URL, and returns the first of the CAs that verifies it. It
// sends no secret, because a retired address may belong to a stranger by now.
func (inv *invocation) probeAddress(ctx context.Context, addr string, cas []string) (ca string, err error) {
	if u, err := url.Parse(addr); err == nil && u.Host != "" {
		addr = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), u.Scheme))
	}
	dial := inv.dial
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
