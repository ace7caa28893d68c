package client

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/internal/text/redact"
	"github.com/ha/doozer/proto"
)

// URI is the content of a doozer: URI.
type URI struct {
	Addrs   []string // ca: addresses of nodes, each host:port
	Cluster string   // cn: the name of the cluster, which is looked up if Config.Boot is set
	Secret  string   // sk: presented with ACCESS
	Unique  string   // un: not used by clients
	TLS     *Files   // tlsca, tlscert, tlskey: replace Config.TLS unless nil; an empty tlsca means no TLS
}

// ParseURI parses the address of a cluster. It can be the address of a node ("host", "host:port",
// "[::1]:8046"), several of them separated by commas, or a URI:
//
//	doozer:?ca=<address>&ca=<address>&cn=<name>&sk=<secret>&un=<name>&tlsca=<file>&tlscert=<file>&tlskey=<file>
//
// The parameters are encoded as in an HTTP query. The default port is 8046. An unknown parameter is an
// error, because after a misspelling the secret or TLS would be missing. If there is only the name of a
// cluster (cn), the error is [ErrNoBoot]: see [Config.ParseURI].
func ParseURI(s string) (*URI, error) { return Config{}.ParseURI(s) }

// ParseURI is like the function [ParseURI], but accepts a URI with only the name of a cluster if
// Boot is set.
func (cfg Config) ParseURI(s string) (*URI, error) {
	u, err := parseURI(s)
	if err == nil && len(u.Addrs) == 0 && cfg.Revealed().Boot == "" {
		err = ErrNoBoot
	}
	if err != nil {
		return nil, fmt.Errorf("bad address %q: %w", redact.Address(s), err)
	}
	return u, nil
}

func parseURI(s string) (*URI, error) {
	rest, ok := strings.CutPrefix(s, "doozer:")
	if isPort := rest != "" && '0' <= rest[0] && rest[0] <= '9'; !ok || isPort { // a host can be called doozer
		u := new(URI)
		for one := range strings.SplitSeq(s, ",") {
			addr, err := withPort(strings.TrimSpace(one))
			if err != nil {
				return nil, err
			}
			u.Addrs = append(u.Addrs, addr)
		}
		return u, nil
	}

	query, ok := strings.CutPrefix(rest, "?")
	if !ok {
		return nil, errors.New("a URI must have the form doozer:?ca=<address>")
	}

	params, err := url.ParseQuery(query)
	if err != nil { // not wrapped: it quotes a part of the text, which may be the secret
		return nil, errors.New("its options are name=value with & between them; write % as %25, and ; as %3B")
	}
	if err := checkOptions(params); err != nil {
		return nil, err
	}

	u := &URI{Cluster: params.Get("cn"), Secret: params.Get("sk"), Unique: params.Get("un")}
	if params.Has("tlsca") || params.Has("tlscert") || params.Has("tlskey") {
		u.TLS = &Files{CA: params.Get("tlsca"), Cert: params.Get("tlscert"), Key: params.Get("tlskey")}
		if err := u.TLS.Check(); err != nil {
			return nil, err
		}
	}

	for _, ca := range params["ca"] {
		addr, err := withPort(ca)
		if err != nil {
			return nil, fmt.Errorf("ca=%s: %w", redact.Address(ca), err)
		}
		u.Addrs = append(u.Addrs, addr)
	}

	if len(u.Addrs) == 0 && u.Cluster == "" {
		return nil, errors.New("it names no node (ca=<address>) and no cluster (cn=<name>)")
	}
	return u, nil
}

// withPort checks the address of a node, and adds the default port if there is none.
func withPort(addr string) (string, error) {
	switch {
	case addr == "":
		return "", errors.New("the address is empty")
	case strings.ContainsAny(addr, " \t\r\n/?&@"):
		return "", errors.New("an address is host:port")
	}

	host, port, err := net.SplitHostPort(hostport.WithPort(addr, proto.DefaultPort))
	if err != nil {
		return "", errors.New("an address is host:port")
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", errors.New("the port is not a number from 1 to 65535")
	}
	return net.JoinHostPort(host, port), nil
}

// checkOptions returns an error for an unknown parameter of a doozer: URI. Ignoring a misspelt one could
// mean to send a secret without TLS, or to another node. The error does not quote the name, which may be
// the part of a secret after an &.
func checkOptions(params url.Values) error {
	for name := range params {
		switch name {
		case "ca", "cn", "sk", "un", "tlsca", "tlscert", "tlskey":
		case "dn": // the display name in URIs of 2011, which is only for people
		default:
			return errors.New("it has an option other than ca, cn, sk, un, tlsca, tlscert and tlskey; write & in a value as %26")
		}
	}
	return nil
}
