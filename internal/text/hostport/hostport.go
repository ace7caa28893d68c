// Package hostport checks addresses of the form host:port.
package hostport

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/ha/doozer/internal/text/redact"
)

// HostOf checks an address, "host:port", and returns the host. Its errors do not show the secret of
// a doozer: address.
func HostOf(addr string) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || strings.ContainsAny(host, "/?&=@ ") {
		return "", fmt.Errorf("%.100q is not an address, host:port, as in 10.0.0.1:8046", redact.Address(addr))
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return "", fmt.Errorf("%.100q: the port is not a number up to 65535", redact.Address(addr))
	}
	return host, nil
}

// IsWildcard reports whether a host stands for all addresses of a machine. Other nodes cannot dial
// it.
func IsWildcard(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}

// WithPort adds a port to an address that has none. It does not check the address.
func WithPort(addr, port string) string {
	switch {
	case net.ParseIP(addr) != nil:
		return net.JoinHostPort(addr, port)
	case !strings.Contains(addr, ":"), strings.HasSuffix(addr, "]"):
		return addr + ":" + port
	}
	return addr
}

// IsLoopback reports whether an address, "host:port", names the loopback interface.
func IsLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
