package clientfile

import (
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/text/textfile"
)

// Cluster is what a client has found out about its cluster.
type Cluster struct {
	Members []Member
	CAs     []string // that the nodes trust, as PEM; none if no node has told them

	// Answers has each address and URL that answers, with the CA that verifies it; "" without TLS.
	Answers map[string]string
}

// Member has the addresses of a voting node.
type Member struct {
	Addr string
	URL  string // "" if it is unknown
}

// Addresses returns those of the members, for Doozer's protocol and for HTTP.
func (c Cluster) Addresses() (nodes, urls []string) {
	for _, m := range c.Members {
		nodes = append(nodes, m.Addr)
		if m.URL != "" {
			urls = append(urls, m.URL)
		}
	}
	return nodes, urls
}

// Refresh returns f with the present addresses and CAs. It never turns TLS on or off.
func (c Cluster) Refresh(f File) (_ *File, warnings []string) {
	nodes, urls := c.Addresses()
	for _, u := range f.URLs {
		if c.mayBeOfMember(u) {
			urls = append(urls, u)
		}
	}
	var silentNodes, silentURLs []string
	f.Nodes, silentNodes = c.refreshList(f.Nodes, nodes)
	f.URLs, silentURLs = c.refreshList(f.URLs, urls)
	for _, addr := range slices.Concat(silentNodes, silentURLs) {
		warnings = append(warnings, fmt.Sprintf("the member at %s does not answer here, and is not added", addr))
	}

	switch {
	case len(f.CAs) == 0:
		return &f, warnings
	case len(c.CAs) == 0:
		return &f, append(warnings, "the nodes do not tell their CAs, so those of the file stay")
	}
	wanted := slices.Clone(c.CAs)
	for _, addr := range slices.Concat(f.Nodes, f.URLs) {
		if ca := c.Answers[addr]; ca != "" && !slices.Contains(wanted, ca) {
			wanted = append(wanted, ca)
			warnings = append(warnings, fmt.Sprintf("a CA that the nodes do not trust stays, because %s needs it", addr))
		}
	}
	kept := Without(f.CAs, Without(f.CAs, wanted))
	f.CAs = append(kept, Without(wanted, kept)...)
	return &f, warnings
}

// mayBeOfMember reports whether a URL has the host of a member whose own URL is unknown.
func (c Cluster) mayBeOfMember(text string) bool {
	u, err := url.Parse(text)
	return err == nil && slices.ContainsFunc(c.Members, func(m Member) bool {
		host, _, _ := net.SplitHostPort(m.Addr)
		return m.URL == "" && strings.EqualFold(host, u.Hostname())
	})
}

// refreshList keeps the addresses that answer or belong to members, and adds the members that
// answer. silent are the other members. The order stays, because -local uses the first node.
func (c Cluster) refreshList(old, members []string) (fresh, silent []string) {
	for _, addr := range old {
		if _, answers := c.Answers[addr]; answers || slices.Contains(members, addr) {
			fresh = append(fresh, addr)
		}
	}
	if len(old) == 1 && len(Without(fresh, members)) == 1 { // a load balancer, which clients must not bypass
		return old, nil
	}
	for _, addr := range Without(members, fresh) {
		if _, answers := c.Answers[addr]; answers {
			fresh = append(fresh, addr)
		} else {
			silent = append(silent, addr)
		}
	}
	if len(fresh) == 0 { // a firewall may hide all of them from this machine
		return old, silent
	}
	return fresh, silent
}

// Without returns the elements of list that are not among others, each once.
func Without(list, others []string) (rest []string) {
	for _, s := range list {
		if !slices.Contains(others, s) && !slices.Contains(rest, s) {
			rest = append(rest, s)
		}
	}
	return rest
}

var certificateBlock = regexp.MustCompile(`-----BEGIN [A-Z0-9 ]*CERTIFICATE-----[^-#;]*-----END [A-Z0-9 ]+-----\s*`)

// EditedText returns the text that f was parsed from, with the addresses and CAs that f has now.
// Secrets, comments and unknown lines stay.
func (f *File) EditedText() string {
	var b strings.Builder
	for _, line := range textfile.Lines(certificateBlock.ReplaceAllString(strings.ReplaceAll(f.text, "\ufeff", ""), "")) {
		switch name, _, _ := strings.Cut(line, "="); strings.TrimSpace(name) {
		case "nodes":
			fmt.Fprintln(&b, "nodes =", strings.Join(f.Nodes, ", "))
			if len(f.URLs) > 0 {
				fmt.Fprintln(&b, "urls =", strings.Join(f.URLs, ", "))
			}
		case "urls":
		default:
			fmt.Fprintln(&b, line)
		}
	}
	return b.String() + strings.Join(f.CAs, "")
}
