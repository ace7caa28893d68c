package client

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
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
// The parameters are encoded as in an HTTP query. The default port is 8046. Unknown parameters are
// ignored, unless one looks like a misspelling of those above: that is an error, because the secret
// or TLS would be missing. If there is only the name of a cluster (cn), the error is [ErrNoBoot]:
// see [Config.ParseURI].
func ParseURI(s string) (*URI, error) { return Config{}.ParseURI(s) }

// ParseURI is like the function [ParseURI], but accepts a URI with only the name of a cluster if
// Boot is set.
func (cfg Config) ParseURI(s string) (*URI, error) {
	u, err := parseURI(s)
	if err == nil && len(u.Addrs) == 0 && cfg.Boot == "" {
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

// checkOptions returns an error for a misspelled parameter of a doozer: URI. Ignoring it could mean
// to send a secret without TLS, or to another node.
func checkOptions(params url.Values) error {
	known := []string{"ca", "cn", "sk", "un", "tlsca", "tlscert", "tlskey"}
	for _, name := range slices.Sorted(maps.Keys(params)) {
		if slices.Contains(known, name) {
			continue
		}
		if meant := meantOption(name, known); meant != "" {
			return fmt.Errorf("an option is misspelt: is it %s=?", meant)
		}
	}
	return nil
}

// meantOption returns the parameter that a name is probably a misspelling of, or "".
func meantOption(name string, known []string) string {
	name = strings.NewReplacer("_", "", "-", "", " ", "", "\ufeff", "").Replace(strings.ToLower(name))
	for _, option := range known {
		if len(option) == 2 && nearShort(name, option) || len(option) > 2 && oneEdit(name, option) {
			return option
		}
	}

	if name == "key" {
		return "tlskey"
	}

	// These are the words of other programs for secrets and TLS files. The first match counts.
	for _, word := range []struct{ part, option string }{
		{"secret", "sk"}, {"passw", "sk"},
		{"cacert", "tlsca"}, {"rootcert", "tlsca"}, {"cafile", "tlsca"}, {"cert", "tlscert"},
		{"tlskey", "tlskey"}, {"sslkey", "tlskey"}, {"keyfile", "tlskey"}, {"tls", "tlsca"}, {"ssl", "tlsca"},
	} {
		if strings.Contains(name, word.part) {
			return word.option
		}
	}
	return ""
}

// nearShort compares a name with a parameter of two letters. Too many words differ from those in
// one letter, so it accepts only swapped or repeated letters, a plural, or a number, as in cas or
// ca2.
func nearShort(name, option string) bool {
	once := string(slices.Compact([]byte(strings.TrimRight(name, "s0123456789"))))
	return once == option || name == option[1:]+option[:1]
}

// oneEdit reports whether a and b are equal except for one letter, or for two that are swapped.
func oneEdit(a, b string) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return len(a) <= 1 && len(b) <= 1 || len(a) == 2 && b == a[1:]+a[:1]
}
