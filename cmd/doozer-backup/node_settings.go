package main

import (
	"flag"
	"fmt"
	"io"
	"net"
	"os"

	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
)

// nodeSettings are the settings of a doozerd that this program needs to write that node's journal.
type nodeSettings struct {
	recover, addr string
	socket        string // the node's private socket for its journal writer, or ""
	tls           secure.Files
	clientKeys    bool
	logFormat     string
}

// readNodeSettings reads the settings file of a doozerd, and its variables in the environment.
func readNodeSettings(path string) (*nodeSettings, error) {
	n := new(nodeSettings)
	fs := flag.NewFlagSet("doozerd", flag.ContinueOnError)
	fs.SetOutput(io.Discard) // the caller reports the error
	fs.StringVar(&n.recover, "data-dir", "", "")
	fs.StringVar(&n.socket, "journal-socket", "", "")
	fs.StringVar(&n.addr, "listen", "127.0.0.1:"+proto.DefaultPort, "")
	fs.BoolVar(&n.clientKeys, "tlsclients", false, "")
	fs.StringVar(&n.logFormat, "logformat", "", "")
	n.tls.Flags(fs)
	settings.AddNodeAliases(fs)
	found, err := settings.Places{Prefix: "DOOZERD_", Environ: os.Environ()}.ReadSome(fs, path)
	if err != nil {
		return nil, err
	}

	if err := fs.Parse(settings.Args(found)); err != nil {
		return nil, fmt.Errorf("%s: %w", path, settings.ExplainFlag(err))
	}
	return n, nil
}

// followNodeOf reads a node's settings file at path, and uses it to fill in the flags that were not
// given. It returns false if the node has no data directory.
func (cfg *runConfig) followNodeOf(path string, given map[string]bool) (bool, error) {
	n, err := readNodeSettings(path)
	if err != nil || n.recover == "" {
		return false, err
	}
	if !given["d"] {
		cfg.dir = n.recover
	}
	if !given["a"] {
		host, port, err := net.SplitHostPort(n.addr)
		if err != nil {
			return false, fmt.Errorf("invalid listen address in the node's settings: %w", err)
		}
		if host == "" || net.ParseIP(host).IsUnspecified() {
			host = "127.0.0.1"
		}
		cfg.addr, cfg.nodeCert, cfg.socket = net.JoinHostPort(host, port), n.tls.Cert, n.socket
	}
	if cfg.tls == (secure.Files{}) {
		cfg.tls.CA = n.tls.CA
		if n.clientKeys {
			cfg.tls = n.tls
		}
	}
	cfg.member, cfg.logFormat = true, n.logFormat
	return true, nil
}
