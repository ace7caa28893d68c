package roll

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/proto"
)

// This file decides which machines a roll visits, and in which order. It does no I/O.

// node is a line of "doozer status -o json".
type node struct {
	Addr string        `json:"addr"`
	Slot string        `json:"slot"` // the member's slot in /ctl/cal; "" if the node is not a member
	Says *proto.Status `json:"says"` // nil if the node does not answer
}

// role is what a machine does for its cluster.
type role string

// The roles.
const (
	backup   role = "backup"
	follower role = "follower"
	member   role = "member"
)

// machine is a host in the plan.
type machine struct {
	host    string
	role    role
	silent  bool // the machine's node does not answer
	broken  bool // the machine's node does not answer, or is not ready
	leftOut bool
}

// unit returns the name of the machine's service.
func (m machine) unit() string {
	if m.role == backup {
		return "doozer-backup"
	}
	return "doozerd"
}

// rank returns the machine's sort key in the plan. Backups come first, because an old backup can fail on
// data of a new release. Broken nodes are next: they keep the members from stopping, and the change may
// repair them. Followers precede members, because their restart does not risk the quorum.
func (m machine) rank() int {
	return slices.Index([]bool{m.role == backup, m.broken, m.role == follower, true}, true)
}

// String returns the machine's host, role and state.
func (m machine) String() string {
	text := m.host + ": " + string(m.role)
	switch {
	case m.leftOut:
		return text + ", left out"
	case m.silent:
		return text + ", does not answer"
	case m.broken:
		return text + ", not ready"
	}
	return text
}

// plan has the machines of a roll, in their order.
type plan struct {
	machines []machine
	members  int // the number of members in the cluster; 0 if unknown
}

// sshHost matches a host that ssh cannot mistake for a flag. The check matters because the names of
// backups come from the tree.
var sshHost = regexp.MustCompile(`^[\w:][\w.:@%-]*$`)

// hostOf returns the host of an address, or the word itself if it has no port.
func hostOf(word string) string {
	if host, _, err := net.SplitHostPort(word); err == nil {
		word = host
	}
	return strings.ToLower(word)
}

// makePlan returns a plan with the machines that the cluster file or the running cluster lists. nodes is
// empty if no node answers.
func makePlan(cfg Config, nodes []node) (plan, error) {
	var p plan
	addrs, backups := slices.Clone(cfg.Peers), cfg.Backups
	var answering []string
	for _, n := range nodes {
		if n.Slot != "" {
			p.members++
		}
		if _, _, err := net.SplitHostPort(n.Addr); err == nil { // a member can lack its address after a recovery
			addrs = append(addrs, n.Addr)
		}
		if n.Says != nil {
			answering = append(answering, n.Addr)
		}
	}
	if backups == nil {
		backups = reportingBackups(nodes)
	}
	if host := cmp.Or(sharedHost(cfg.Peers), sharedHost(answering)); host != "" {
		return plan{}, fmt.Errorf("several nodes are at %s, and the package has one service on each machine: "+
			"restart them by hand, as in %s", host, manual)
	}

	for _, host := range backups {
		p.add(machine{host: host, role: backup})
	}
	for _, addr := range addrs {
		p.add(describeNode(hostOf(addr), nodes))
	}
	slices.SortStableFunc(p.machines, func(a, b machine) int { return a.rank() - b.rank() })
	return p, errors.Join(p.leaveOut(cfg.Without), p.checkHosts())
}

// reportingBackups returns the names under which backups report.
func reportingBackups(nodes []node) (names []string) {
	for _, n := range nodes {
		if n.Says != nil && n.Says.Recovery != nil && names == nil {
			for _, b := range n.Says.Recovery.Backups {
				names = append(names, b.Name)
			}
		}
	}
	return names
}

// sharedHost returns a host that occurs in more than one of addrs, or "".
func sharedHost(addrs []string) string {
	for i, addr := range addrs {
		if slices.ContainsFunc(addrs[:i], func(other string) bool { return hostOf(other) == hostOf(addr) }) {
			return hostOf(addr)
		}
	}
	return ""
}

// describeNode returns the role and state of the machine at a host. The list nodes can still include
// nodes that ran there earlier. A host that is not listed is assumed to be an unreachable member.
func describeNode(host string, nodes []node) machine {
	m := machine{host: host, role: member, silent: true, broken: true}
	here := slices.DeleteFunc(slices.Clone(nodes), func(n node) bool { return hostOf(n.Addr) != host })
	if len(here) > 0 && !slices.ContainsFunc(here, func(n node) bool { return n.Slot != "" }) {
		m.role = follower
	}
	for _, n := range here {
		if st := n.Says; st != nil {
			fails := slices.ContainsFunc(health.Readiness(st), func(c health.Check) bool { return c.Why != "" })
			m.silent, m.broken = false, fails || st.Etcd != nil && !st.Etcd.Serves
		}
	}
	return m
}

func (p *plan) add(m machine) {
	if !slices.Contains(p.machines, m) {
		p.machines = append(p.machines, m)
	}
}

// leaveOut marks the machines that -without names. An unknown host is an error, because a typo must not
// start a node that has to stay stopped.
func (p *plan) leaveOut(words []string) error {
	for _, word := range words {
		var hosts []string
		found := false
		for i, m := range p.machines {
			if hosts = append(hosts, m.host); strings.EqualFold(m.host, hostOf(word)) {
				p.machines[i].leftOut, found = true, true
			}
		}
		if !found {
			return fmt.Errorf("-without: %q is not one of the hosts %s", word, strings.Join(hosts, ", "))
		}
	}
	return nil
}

func (p plan) checkHosts() error {
	for _, m := range p.machines {
		if !m.leftOut && !sshHost.MatchString(m.host) {
			return fmt.Errorf("the %s %q is not a valid host for ssh. %s", m.role, m.host, m.wayAround())
		}
	}
	return nil
}

// wayAround returns advice for the operator on how to continue if the roll cannot use the machine.
func (m machine) wayAround() string {
	if m.role == backup {
		return "Name the hosts of all backups with -backup, or leave this one out with -without " + m.host
	}
	return "If it is dead, or has to stay stopped, add -without " + m.host
}

// checkService returns an error if the machine's service is inactive. shown is systemctl's output for
// ActiveState. A join would start a stopped service, or install a service on a host that merely has the
// same name as a backup.
func (m machine) checkService(shown string) error {
	// Only the last word is the state, because sudo can print text before it.
	if words := strings.Fields(shown); len(words) > 0 && words[len(words)-1] != "inactive" {
		return nil
	}
	return fmt.Errorf("%s does not run %s. Start it, or join the machine if it is new. %s", m.host, m.unit(), m.wayAround())
}

// deadMembers returns the hosts of the members that are excluded by -without, and do not answer.
func (p plan) deadMembers() (hosts []string) {
	for _, m := range p.machines {
		if m.leftOut && m.silent && m.role == member {
			hosts = append(hosts, m.host)
		}
	}
	return hosts
}

// excusedMembers returns the hosts of the members that need not be healthy before another node may stop.
// These are all members named in -without, if a quorum remains without them and the stopping node: even
// a member that answers can have a hung journal. Otherwise they are only those in -without that do not
// answer.
func (p plan) excusedMembers() (hosts []string) {
	for _, m := range p.machines {
		if m.leftOut && m.role == member {
			hosts = append(hosts, m.host)
		}
	}
	if p.members-len(hosts)-1 <= p.members/2 {
		return p.deadMembers()
	}
	return hosts
}

// hasRepairs reports whether the roll visits a node that is down or not ready. Such nodes come before
// the other nodes, and may count towards the quorum again once the change has repaired them.
func (p plan) hasRepairs() bool {
	return slices.ContainsFunc(p.machines, func(m machine) bool { return m.broken && !m.leftOut })
}

// needsAllMembers reports whether the cluster loses its quorum as soon as one member stops.
func (p plan) needsAllMembers() bool { return p.members == 1 || p.members == 2 }

// lowersLimit returns a warning if the cluster file's max-bytes would stop writes that work now, or else
// "".
func lowersLimit(maxBytes int64, nodes []node) string {
	for _, n := range nodes {
		if st := n.Says; st != nil && (st.MaxBytes < 0 || maxBytes < st.MaxBytes) {
			return health.LimitBelowTree(maxBytes, st)
		}
	}
	return ""
}
