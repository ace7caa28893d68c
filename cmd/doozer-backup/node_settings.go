package main

import (
	"flag"
	"fmt"
	"net"
	"os"

	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
)

// nodeSettings are the settings of a doozerd that matter to the journal next to it.
type nodeSettings struct {
	recover, addr string
	socket        string // the private one for the journal; "": there is none
	tls           secure.Files
	clientKeys    bool
}

// readNodeSettings reads the settings file of a doozerd, and its variables in the environment.
func readNodeSettings(path string) (*nodeSettings, error) {
	n := new(nodeSettings)
	fs := flag.NewFlagSet("doozerd", flag.ContinueOnError)
	fs.StringVar(&n.recover, "recover", "", "")
	fs.StringVar(&n.socket, "journal-socket", "", "")
	fs.StringVar(&n.addr, "l", "127.0.0.1:"+proto.DefaultPort, "")
	fs.BoolVar(&n.clientKeys, "tlsclients", false, "")
	n.tls.Flags(fs)
	found, err := settings.Places{Prefix: "DOOZERD_", Environ: os.Environ()}.ReadSome(fs, path)
	if err != nil {
		return nil, err
	}

	if err := fs.Parse(settings.Args(found)); err != nil {
		return nil, fmt.Errorf("%s: %w", path, settings.ExplainFlag(err))
	}
	return n, nil
}

// localAddr returns the address at which the node's own machine reaches it.
func (n *nodeSettings) localAddr() (string, error) {
	host, port, err := net.SplitHostPort(n.addr)
	if err != nil {
		return "", fmt.Errorf("the address of the node: %w", err)
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port), nil
}

// clientFiles returns the files with which a client connects to the node.
func (n *nodeSettings) clientFiles() secure.Files {
	if n.clientKeys {
		return n.tls
	}
	return secure.Files{CA: n.tls.CA}
}

// followNodeOf sets the flags that were not given from the settings of the node. It returns false
// if that node has no journal.
func (cfg *runConfig) followNodeOf(path string, given map[string]bool) (bool, error) {
	n, err := readNodeSettings(path)
	if err != nil || n.recover == "" {
		return false, err
	}
	if !given["d"] {
		cfg.dir = n.recover
	}
	if !given["a"] {
		if cfg.addr, err = n.localAddr(); err != nil {
			return false, err
		}
		cfg.nodeCert, cfg.socket = n.tls.Cert, n.socket
	}
	if cfg.tls == (secure.Files{}) {
		cfg.tls = n.clientFiles()
	}
	cfg.member = true
	return true, nil
}
