package load

import (
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Report is the load at one node. Nodes and doozer-etcd exchange it as JSON, also across releases.
type Report struct {
	Rows []Row `json:"rows"`

	// Relays are the connections from the node's doozer-etcd to any node. They do not count as clients,
	// because Rows already lists the etcd clients whose requests they carry.
	Relays []netip.AddrPort `json:"relays,omitempty"`

	// LeasePrefix is the name prefix of the sessions that represent etcd leases. Merge skips those
	// sessions in the tree, where their author is doozer-etcd, since Rows already counts them. It is ""
	// if the node has no port for etcd's clients.
	LeasePrefix string `json:"lease_prefix,omitempty"`

	// Secrets is the use of the users' secrets. It is nil if the sender does not record that.
	Secrets []proto.SecretUse `json:"secrets,omitzero"`
}

// MergeSecrets returns the uses of secrets in all reports, or nil if one of the reports lacks them.
func MergeSecrets(reports map[string]Report) []proto.SecretUse {
	all := []proto.SecretUse{}
	for _, report := range reports {
		if report.Secrets == nil {
			return nil
		}
		all = append(all, report.Secrets...)
	}
	return all
}

// Merge returns the busiest clients of a cluster, from its tree and from the nodes' reports, which are
// keyed by node address.
func Merge(v store.View, reports map[string]Report) []Row {
	var rows []Row
	var leasePrefix string
	relays := make(map[string]bool)
	for node, report := range reports {
		leasePrefix = max(leasePrefix, report.LeasePrefix)
		for _, addr := range report.Relays {
			relays[addr.String()] = true
		}
		for _, r := range report.Rows {
			r.Nodes = []string{node}
			rows = append(rows, r)
		}
	}

	rows = slices.DeleteFunc(rows, func(r Row) bool { return relays[r.Conn] && slices.Contains(r.Ports, TCP) })
	rows = Group(append(rows, sessionRows(v, leasePrefix)...), ByClient)
	rows = Group(Trim(rows), ByClient)
	Sort(rows, "load")
	return rows
}

// sessionRows counts the sessions by the author of their last renewal. It skips sessions without an
// author, and etcd leases: see Report.LeasePrefix.
func sessionRows(v store.View, leasePrefix string) (rows []Row) {
	byAuthor := make(map[string]int64)
	v.Sessions(func(f *store.File) bool {
		if leasePrefix == "" || !strings.HasPrefix(path.Base(f.Path), leasePrefix) {
			byAuthor[origin.Of(f.Fields).Author]++
		}
		return true
	})
	delete(byAuthor, "")

	for author, n := range byAuthor {
		user, host := origin.Origin{Author: author}.Client()
		rows = append(rows, Row{User: user, Addr: host, Sessions: n})
	}
	return rows
}
