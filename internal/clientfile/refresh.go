package clientfile

import (
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/text/lazy"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/proto/secure"
)

// Cluster is what a client has found out about its cluster.
type Cluster struct {
	Members []Member
	CAs     []string // the CAs that the nodes trust, as PEM; empty if no node reported them

	// Answers maps each reachable address and URL to the CA that verifies it, or to "" without TLS.
	Answers map[string]string
}

// Member has the addresses of a voting node.
type Member struct {
	Addr string
	URL  string // the member's HTTP URL; "" if unknown
}

// Addresses returns the members' addresses for Doozer's protocol, and their HTTP URLs.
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
//
// It must not cut off a client that uses a proxy, so it keeps:
//   - a single working address that is not a member's, and then adds no members
//   - a single URL whose host is not a node's, even if it does not answer, and then all CAs except those
//     that "doozerd init" or "doozerd rotate" generated
//   - any other CA that a working address needs, with a warning
func (c Cluster) Refresh(f File) (_ *File, warnings []string) {
	if len(f.URLs) == 1 && !hasHostOf(f.URLs[0], c.machinesOf(f)) {
		return c.refreshExcept(f, f.URLs)
	}
	return c.refreshExcept(f, nil)
}

// Derive returns f with the present addresses and CAs, for a new client file that another machine will
// use. That machine may reach a URL which does not answer here. So, unlike Refresh, Derive leaves out
// only the URLs of nodes that are not members and do not answer. Each address that is left out gets a
// warning.
func (c Cluster) Derive(f File) (_ *File, warnings []string) {
	retired := c.retiredNodes(f)
	kept := slices.DeleteFunc(slices.Clone(f.URLs), func(u string) bool { return hasHostOf(u, retired) })
	fresh, warnings := c.refreshExcept(f, kept)
	for _, addr := range Without(slices.Concat(f.Nodes, f.URLs), slices.Concat(fresh.Nodes, fresh.URLs)) {
		warnings = append(warnings, fmt.Sprintf("%s is not a member and does not answer here, so it is left out", addr))
	}
	return fresh, warnings
}

// refreshExcept is like Refresh, but keeps keptURLs even if they do not answer.
func (c Cluster) refreshExcept(f File, keptURLs []string) (_ *File, warnings []string) {
	nodes, urls := c.Addresses()
	for _, u := range f.URLs {
		if c.mayBeOfMember(u) {
			urls = append(urls, u)
		}
	}
	unverified := slices.DeleteFunc(Without(keptURLs, urls), c.answers)
	for _, u := range unverified {
		warnings = append(warnings, fmt.Sprintf("%s does not answer here, and stays because it may be a proxy", u))
	}

	var silentNodes, silentURLs []string
	machines := c.machinesOf(f)
	hasDirectURL := slices.ContainsFunc(f.URLs, func(u string) bool { return hasHostOf(u, machines) })
	if hasDirectURL || len(keptURLs) == 0 { // add no members' URLs to a file that lists only proxies
		f.URLs, silentURLs = c.refreshList(f.URLs, slices.Concat(urls, unverified))
	}
	f.Nodes, silentNodes = c.refreshList(f.Nodes, nodes)
	for _, addr := range slices.Concat(silentNodes, silentURLs) {
		warnings = append(warnings, fmt.Sprintf("the member at %s does not answer here, and is not added", addr))
	}

	switch {
	case len(f.CAs) == 0:
		return &f, warnings
	case len(c.CAs) == 0:
		return &f, append(warnings, "the nodes do not report their CAs, so the file keeps its CAs")
	}
	wanted := slices.Clone(c.CAs)
	for _, addr := range slices.Concat(f.Nodes, f.URLs) {
		if ca := c.Answers[addr]; ca != "" && !slices.Contains(wanted, ca) {
			wanted = append(wanted, ca)
			warnings = append(warnings, fmt.Sprintf("a CA that the nodes do not trust stays, because %s needs it", addr))
		}
	}
	// A URL that could not be verified may be a proxy that needs any of the file's CAs. So keep them,
	// except for generated CAs that a rotation has withdrawn.
	if len(unverified) > 0 {
		wanted = append(wanted, slices.DeleteFunc(slices.Clone(f.CAs), secure.IsGeneratedCA)...)
	}
	kept := Without(f.CAs, Without(f.CAs, wanted))
	f.CAs = append(kept, Without(wanted, kept)...)
	return &f, warnings
}

// mayBeOfMember reports whether a URL has the host of a member whose own URL is unknown.
func (c Cluster) mayBeOfMember(text string) bool {
	return slices.ContainsFunc(c.Members, func(m Member) bool { return m.URL == "" && hasHostOf(text, []string{m.Addr}) })
}

// hasHostOf reports whether the URL in text has the same host as one of addrs.
func hasHostOf(text string, addrs []string) bool {
	u, err := url.Parse(text)
	return err == nil && slices.ContainsFunc(addrs, func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr)
		return strings.EqualFold(host, u.Hostname())
	})
}

func (c Cluster) answers(addr string) bool {
	_, answers := c.Answers[addr]
	return answers
}

// retiredNodes returns the nodes of a file that are not members, and do not answer.
func (c Cluster) retiredNodes(f File) []string {
	members, _ := c.Addresses()
	return slices.DeleteFunc(Without(f.Nodes, members), c.answers)
}

// machinesOf returns the addresses of the members, and of the nodes in f that are not members and do not
// answer.
func (c Cluster) machinesOf(f File) []string {
	members, _ := c.Addresses()
	return append(members, c.retiredNodes(f)...)
}

// refreshList keeps the addresses that answer or belong to members, and adds the members that answer.
// silent has the new members that do not answer, and are therefore not added. The order stays, because
// -local uses the first node.
func (c Cluster) refreshList(old, members []string) (fresh, silent []string) {
	for _, addr := range old {
		if c.answers(addr) || slices.Contains(members, addr) {
			fresh = append(fresh, addr)
		}
	}
	// A single working address that is not a member's is a load balancer, which clients must not bypass.
	if len(old) == 1 && len(Without(fresh, members)) == 1 {
		return old, nil
	}
	for _, addr := range Without(members, fresh) {
		if c.answers(addr) {
			fresh = append(fresh, addr)
		} else {
			silent = append(silent, addr)
		}
	}
	if len(fresh) == 0 { // keep the old list: a firewall may hide all addresses from this machine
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

var certificateBlock = lazy.Regexp(`-----BEGIN [A-Z0-9 ]*CERTIFICATE-----[^-#;]*-----END [A-Z0-9 ]+-----\s*`)

// EditedText returns the text that f was parsed from, with the addresses and CAs that f has now.
// Secrets, comments and unknown lines stay.
func (f *File) EditedText() string {
	var b strings.Builder
	for _, line := range textfile.Lines(certificateBlock().ReplaceAllString(strings.ReplaceAll(f.text, "\ufeff", ""), "")) {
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
