package setup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/text/hostport"
)

// chooseAddr returns the address of the machine's node. given is the value of -advertise, or "".
func (m *Machine) chooseAddr(c *Cluster, given string) (string, error) {
	own := slices.DeleteFunc(slices.Clone(c.Peers), func(peer string) bool { return !m.IsOwn(peer) })
	switch installed := m.Addr(); {
	case given != "":
		addr, err := parseAddr(given)
		if err != nil {
			return "", fmt.Errorf("-advertise: %w", err)
		}
		if len(own) > 0 && !m.IsOwn(addr) {
			return "", fmt.Errorf("-advertise: this machine is %s, and not %s", own[0], addr)
		}
		return addr, nil
	case installed != "" && (len(own) == 0 || slices.Contains(own, installed)):
		return installed, nil
	case installed != "" && m.IsOwn(installed):
		if own = m.successors(installed, own); len(own) != 1 {
			return installed, nil // no unique replacement: keep the address (see warnOfAddr)
		}
	}

	switch len(own) {
	case 0:
		return "", fmt.Errorf("this machine has none of the addresses %s. For a further node, or one behind NAT, "+
			"give its address with -advertise. For a backup, add -backup", strings.Join(c.Peers, ", "))
	case 1:
		return own[0], nil
	}
	return "", fmt.Errorf("%s are all on this machine: choose one with -advertise", strings.Join(own, ", "))
}

// successors returns the addresses that can replace the node's installed address, which the cluster file
// does not list. own has the file's addresses on this machine. Some of those can belong to other nodes
// here, and are left out.
func (m *Machine) successors(installed string, own []string) []string {
	before := m.Peers()
	var samePort, others []string
	for _, addr := range own {
		replaces := slices.Contains(before, installed) && !slices.Contains(before, addr)
		switch {
		case m.IsTaken(addr):
		case slices.Contains(before, addr) && !hostport.IsWildcard(hostOf(m.Listens())) && m.OwnIP(addr) != m.OwnIP(m.Listens()):
		case portOf(addr) == portOf(installed) && (replaces || !hostport.IsLoopback(addr)):
			samePort = append(samePort, addr)
		case replaces:
			others = append(others, addr)
		}
	}
	if samePort != nil {
		return samePort
	}
	return others
}

// warnOfAddr returns a warning if the cluster file has dropped the node at addr from its peers, or "".
func (m *Machine) warnOfAddr(c *Cluster, addr string) string {
	switch before := m.Peers(); {
	case before == nil || slices.Contains(c.Peers, addr):
	case !c.listsAny(before):
		return "peers lists neither this node nor any that it knows. Empty machines at those addresses would " +
			"bootstrap a second cluster: add them as spares first (doozer help doc/maintenance.md#replace-all-machines). " +
			"If this node has a new address, give that with -advertise"
	case slices.Contains(before, addr):
		return "peers no longer lists " + addr + ", which this node keeps. If it has a new address, give that with -advertise"
	}
	return ""
}

// warnOfSharedPorts returns a line for each port in the cluster file that another node on the host
// of addr would need, too.
func (m *Machine) warnOfSharedPorts(c *Cluster, addr string) (lines []string) {
	i := slices.IndexFunc(c.Peers, func(peer string) bool { return peer != addr && hostOf(peer) == hostOf(addr) })
	if i < 0 {
		return nil
	}
	for _, name := range settings.NodeNames(settings.Listens) {
		if value := c.settings[name]; portOf(value) != 0 {
			lines = append(lines, fmt.Sprintf("the node %s is on this host, too, and only one can listen at %s = %s. "+
				"Remove that line from the cluster file, join again, and set a port of its own in %s",
				c.Peers[i], name, value, m.Path(SettingsFile)))
		}
	}
	return lines
}

// listenHost returns the host on which a node with the address addr listens. Unless addr is on loopback,
// that is "" (all interfaces), because addr may belong to a NAT, or be a name that the machine itself
// maps to loopback.
func listenHost(addr string) string {
	if hostport.IsLoopback(addr) {
		return hostOf(addr)
	}
	return ""
}

// httpAddr returns the address of the node's web UI, or "false" if the web UI is off.
func (m *Machine) httpAddr() string {
	return cmp.Or(m.settings["http"], joinAddr(hostOf(m.Listens()), DefaultHTTPPort))
}

// placeListeners returns the settings "listen" and "http" for a node at addr. A host or port that came
// from the cluster file changes with that file. A host or port that was set by hand on the machine
// stays.
func (m *Machine) placeListeners(c *Cluster, addr string) (listen, http string) {
	was, httpPort := m.Addr(), httpPortOf(addr, c.Peers, c.httpPort)
	if !m.IsNode() {
		return joinAddr(listenHost(addr), portOf(addr)), cmp.Or(m.settings["http"], joinAddr(listenHost(addr), httpPort))
	}
	move := func(listener string, fromPort, toPort int) string {
		host, port := hostOf(listener), portOf(listener)
		if port == 0 {
			return listener
		}
		switch {
		case hostOf(was) == hostOf(addr):
		case host == listenHost(was), host == hostOf(was) && hostport.IsLoopback(addr):
			host = listenHost(addr)
		case host == hostOf(was): // keep listening on one interface, since the others may be public
			host = cmp.Or(m.OwnIP(addr), host)
		}
		if port == fromPort {
			port = toPort
		}
		return joinAddr(host, port)
	}

	// While oldHTTPPort is 0, the node keeps its HTTP port. The port must not change just because other
	// nodes on this host come and go.
	oldHTTPPort := 0
	if r, _ := m.readRecord(); r.httpPort != 0 && (r.httpPort != c.httpPort || was != addr) {
		oldHTTPPort = httpPortOf(was, m.Peers(), r.httpPort)
	}
	listen, http = move(m.Listens(), portOf(was), portOf(addr)), move(m.httpAddr(), oldHTTPPort, httpPort)
	if http == m.httpAddr() {
		http = m.settings["http"] // an unset "http" stays unset, so that the node can take the next free port
	}
	return listen, http
}
