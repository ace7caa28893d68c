package setup

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/text/hostport"
)

// Members is the current membership of a cluster.
type Members struct {
	Addrs []string // the addresses of the members and spares
	Slots int
}

// inOrderOf returns s.Addrs, reordered. Addresses that are also in the list "earlier" come first, in
// that list's order, because the HTTP ports of nodes on one host depend on the order. The others follow,
// sorted.
func (s Members) inOrderOf(earlier []string) (peers []string) {
	for _, addr := range slices.Concat(earlier, slices.Sorted(slices.Values(s.Addrs))) {
		if slices.Contains(s.Addrs, addr) && !slices.Contains(peers, addr) {
			peers = append(peers, addr)
		}
	}
	return peers
}

// Describe returns the text of a cluster file for the existing cluster of the machine's node. The caller
// validates the text with Parse. The result "own" names the settings that are left out as specific to
// this machine, although a cluster file could have them.
func (m *Machine) Describe(now Members) (text string, own []string) {
	peers := now.inOrderOf(m.Peers())
	shared, own := m.splitSettings()
	lines := slices.Concat(shared.format(asSetting), []string{""}, m.secrets.format(asSecret),
		values{openLine: m.secrets.openness(), tlsLine: string(m.tlsMode())}.format(asSetting))
	text = fmt.Sprintf(clusterHead, describedLine, m.Name(), strings.Join(peers, ", "), now.Slots, m.firstHTTPPort(peers)) +
		strings.Join(lines, "\n") + "\n"
	if m.tlsMode() != tlsOff {
		text += "\n" + m.blocks()
	}
	return text, own
}

// splitSettings divides the optional settings into those of the cluster and the machine's own. If no
// join has recorded which settings came from the cluster file, a setting is assumed to be the cluster's
// if it makes sense on every machine.
func (m *Machine) splitSettings() (shared values, own []string) {
	r, hasRecord := m.readRecord()
	shared = values{}
	for _, name := range m.settings.names() {
		row, value := settings.NodeRow(name), m.settings[name]
		fitsAll := row.Scope == settings.Shared && (!row.Has(settings.Listens) || hostport.IsWildcard(hostOf(value)))
		switch {
		case row.Has(settings.Required), row.Scope == settings.PerMachine:
		case slices.Contains(r.names, name), !hasRecord && fitsAll:
			shared[name] = value
		default:
			own = append(own, name)
		}
	}
	return shared, own
}

// firstHTTPPort returns the value for the cluster file's line "http-port": the web UI's port of the
// first node on each host.
func (m *Machine) firstHTTPPort(peers []string) int {
	r, _ := m.readRecord()
	for _, port := range []int{r.httpPort, portOf(m.httpAddr()) - httpPortOf(m.Addr(), peers, 0)} {
		if port > 0 && checkHTTPPort(peers, port) == nil {
			return port
		}
	}
	return DefaultHTTPPort
}

// WithMembers returns the text of a cluster file with the present members, and whether that is a change.
// It returns an error if the machine would refuse to join c.
func (m *Machine) WithMembers(c *Cluster, now Members) (text string, changed bool, err error) {
	set := values{"peers": strings.Join(now.inOrderOf(c.Peers), ", "), "members": strconv.Itoa(now.Slots)}
	changed = set["peers"] != c.settings["peers"] || set["members"] != c.settings["members"]
	return withValues(c.text, asSetting, set), changed, m.checkCluster(c, false)
}
