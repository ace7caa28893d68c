package main

import (
	"cmp"
	"flag"
	"os"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/proto/access"
	"github.com/ha/doozer/proto/secure"
)

// target is the cluster that a verb connects to.
type target struct {
	addr string
	tls  client.Files
}

func (t *target) addFlags(fs *flag.FlagSet) {
	fs.StringVar(&t.addr, "a", cli.ClusterAddr(),
		"the `address` of a node (default: DOOZER_URI, or else 127.0.0.1:8046)")
	fs.Lookup("a").DefValue = "" // it may have a secret in it
	t.tls.Flags(fs)
}

// clientConfig returns the settings of the client. Those in the address take precedence.
func (t *target) clientConfig() client.Config {
	return client.Config{
		TLS:       cmp.Or(t.tls, secure.FromEnv(os.Getenv)),
		Secret:    access.Presented(os.Getenv),
		OldSecret: access.PresentedBefore(os.Getenv),
	}
}
