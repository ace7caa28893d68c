// Package ownhosts checks the Host headers of requests. A web page of another site can make a name
// in its own domain point to this machine (DNS rebinding). The browser then lets that page read the
// answers, but sends that name in the Host header.
package ownhosts

import (
	"net"
	"net/netip"
	"os"
	"strings"

	"golang.org/x/net/publicsuffix"
)

// Set holds the names of a server that requests may use.
type Set map[string]bool

// New returns a set with localhost, this machine's host name, and more names. It skips empty names.
func New(more ...string) Set {
	s := Set{"localhost": true}
	if name, err := os.Hostname(); err == nil {
		more = append(more, name)
	}
	for _, name := range more {
		if name = canonicalName(name); name != "" {
			s[name] = true
		}
	}
	return s
}

// Allows reports whether a Host header names this server and cannot come from the DNS of another site:
// it is an IP address, or a name in the set, optionally followed by a private domain. A request by
// HTTP/1.0 may have no Host header; browsers always send one.
func (s Set) Allows(header string) bool {
	if header == "" {
		return true
	}
	name := header
	if h, _, err := net.SplitHostPort(header); err == nil {
		name = h
	}
	if _, err := netip.ParseAddr(strings.Trim(name, "[]")); err == nil {
		return true
	}
	name = canonicalName(name)
	return s[name] || isPrivate(name) && s.beginsWithOwn(name)
}

// isPrivate reports whether name cannot belong to a site on the Internet, because its last label is not
// a public domain. Examples are doozer-0.doozer.default and doozer-0.doozer.default.svc.cluster.local in
// Kubernetes.
func isPrivate(name string) bool {
	suffix, public := publicsuffix.PublicSuffix(name)
	return !public && !strings.Contains(suffix, ".")
}

// beginsWithOwn reports whether name is a name from the set, other than localhost, followed by a domain.
func (s Set) beginsWithOwn(name string) bool {
	for i := strings.LastIndexByte(name, '.'); i > 0; i = strings.LastIndexByte(name[:i], '.') {
		if own := name[:i]; s[own] && own != "localhost" {
			return true
		}
	}
	return false
}

// canonicalName returns the form in which names are compared.
func canonicalName(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }
