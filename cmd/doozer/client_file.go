package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/proto/secure"
)

// chooseCluster sets the address, and reads the client file if one applies.
func (inv *invocation) chooseCluster() (err error) {
	if inv.addrs == 0 {
		inv.addr = ""
	}
	inv.addr, err = inv.file.Choose(inv.addr, &inv.tls)
	return err
}

// describeCluster returns a client file without a secret for the cluster that doozer is connected
// to. urls replaces those of doozer's own file.
func (inv *invocation) describeCluster(ctx context.Context, urls string) (*clientfile.File, error) {
	f := new(clientfile.File)
	own := inv.file.File
	if own != nil {
		f.Nodes, f.URLs, f.CAs = own.Nodes, own.URLs, own.CAs
	} else {
		var noNodes, noCAs error
		f.Nodes, noNodes = inv.readNodeAddrs(ctx)
		f.CAs, noCAs = inv.readCAs()
		if noNodes != nil || noCAs != nil {
			return nil, cmp.Or(noNodes, noCAs)
		}
	}
	if urls != "" {
		f.URLs = textfile.List(urls) // their CA has to stay
	}
	f, err := inv.refreshed(ctx, f, clientfile.Cluster.Derive)
	if err != nil {
		return nil, err
	}
	if urls != "" {
		f.URLs = textfile.List(urls)
	}
	return f, f.CheckAddresses()
}

// readNodeAddrs returns the addresses that the nodes have registered.
func (inv *invocation) readNodeAddrs(ctx context.Context) (addrs []string, err error) {
	for f, err := range inv.client.Walk(ctx, ctl.Nodes+"/*/addr") {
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

// readCAs returns the certificates that doozer trusts, without any key in their file.
func (inv *invocation) readCAs() ([]string, error) {
	cfg := inv.clientConfig(false)
	uri, err := cfg.ParseURI(inv.addr)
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
	f, err := c.inv.describeCluster(ctx, c.urls)
	if err != nil {
		return fmt.Errorf("-save: %w", err)
	}
	f.Secret = secret
	if len(f.URLs) == 0 {
		c.inv.warn("the clients for Python and TypeScript cannot use a file without -urls")
	}
	if c.saveTo == "-" {
		err = saveUser()
		if err == nil {
			_, err = c.inv.out.WriteString(f.Text())
		}
		return err
	}

	err = secrets.CreateFile(c.saveTo, f.Text())
	if errors.Is(err, fs.ErrExist) {
		return mismatchf("-save: %s exists, and may have the only copy of a secret: name another file", c.saveTo)
	} else if err != nil {
		return fmt.Errorf("-save: %w", err)
	}
	err = saveUser()
	switch {
	case err == nil:
		return nil
	case c.mayBeSaved:
		return fmt.Errorf("%w; %s works if the change was made", err, c.saveTo)
	}
	_ = os.Remove(c.saveTo) // its secret is valid nowhere
	return err
}
