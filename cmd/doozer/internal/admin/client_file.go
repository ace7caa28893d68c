package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/proto/secure"
)

// describeCluster returns a client file without a secret for the cluster that doozer is connected to.
// urls, if not empty, replaces the HTTP URLs of the client file in use.
func describeCluster(ctx context.Context, inv *subcmd.Invocation, urls string) (*clientfile.File, error) {
	f := new(clientfile.File)
	own := inv.File.File
	if own != nil {
		f.Nodes, f.URLs, f.CAs = own.Nodes, own.URLs, own.CAs
	} else {
		var noNodes, noCAs error
		f.Nodes, noNodes = readNodeAddrs(ctx, inv)
		f.CAs, noCAs = readCAs(inv)
		if noNodes != nil || noCAs != nil {
			return nil, cmp.Or(noNodes, noCAs)
		}
	}
	if urls != "" {
		f.URLs = textfile.List(urls) // set before the refresh, so that it keeps the CA of these URLs
	}
	f, err := refreshed(ctx, inv, f, clientfile.Cluster.Derive)
	if err != nil {
		return nil, err
	}
	if urls != "" {
		f.URLs = textfile.List(urls)
	}
	return f, f.CheckAddresses()
}

// readNodeAddrs returns the addresses that the nodes have registered.
func readNodeAddrs(ctx context.Context, inv *subcmd.Invocation, opts ...client.ReadOption) (addrs []string, err error) {
	for f, err := range inv.Client.Walk(ctx, ctl.Nodes+"/*/addr", opts...) {
		if err != nil {
			return nil, err
		}
		addr := string(f.Value)
		_, err = hostport.HostOf(addr)
		if err == nil { // a node that stops can withdraw its address
			addrs = append(addrs, addr)
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs), nil
}

// readCAs returns the CA certificates that doozer trusts. It omits any private key in the same file.
func readCAs(inv *subcmd.Invocation) ([]string, error) {
	cfg := inv.ClientConfig(false)
	uri, err := cfg.ParseURI(inv.Addr)
	if err != nil {
		return nil, err
	}
	files := *cmp.Or(uri.TLS, &cfg.TLS)
	if files == (client.Files{}) {
		return nil, nil
	}
	text, err := textfile.Read(files.CA)
	if err != nil {
		return nil, err
	}
	certs, _, err := secure.SplitPEM(files.CA, text)
	return certs, err
}

// saveWithClientFile writes the client file of -save, and calls saveUser. The file comes first, so
// that a full disk leaves no user whose secret is lost.
func (c *userChange) saveWithClientFile(ctx context.Context, secret string, saveUser func() error) error {
	f, err := describeCluster(ctx, c.inv, c.urls)
	if err != nil {
		return fmt.Errorf("-save: %w", err)
	}
	f.Secret = secret
	if len(f.URLs) == 0 {
		c.inv.Warn("the clients for Python and TypeScript cannot use a file without -urls")
	}
	if c.saveTo == "-" {
		err = saveUser()
		if err == nil {
			_, err = c.inv.Out.WriteString(f.Text())
		}
		return err
	}

	err = secrets.CreateFile(c.saveTo, f.Text())
	if errors.Is(err, fs.ErrExist) {
		return subcmd.Mismatchf("-save: %s exists, and may have the only copy of a secret: name another file", c.saveTo)
	} else if err != nil {
		return fmt.Errorf("-save: %w", err)
	}
	err = saveUser()
	switch {
	case err == nil:
		return nil
	case errors.Is(err, client.ErrOutcomeUnknown):
		return fmt.Errorf("%w; the client file %s was kept, and is valid if the change was made", err, c.saveTo)
	}
	_ = os.Remove(c.saveTo) // the cluster has not stored the file's secret
	return err
}
