package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/ha/doozer/proto"
)

// certificates returns the finding about certificates and CAs that have expired, or else about
// those that will soon. The cluster is down if no member accepts a new connection.
func (f Facts) certificates() Finding {
	all, now := f.Certificates, f.Now
	if f.Status != nil {
		all, now = nil, f.Status.Time
		for _, n := range f.nodes() {
			all = append(all, n.Certificates...)
		}
	}

	var due, expired []proto.CertificateStatus
	for _, c := range all {
		if c.HasExpired(now) {
			expired = append(expired, c)
		} else if c.IsDue(now) {
			due = append(due, c)
		}
	}
	acceptsClients := func(m proto.MemberStatus) bool {
		return !slices.ContainsFunc(expired, func(c proto.CertificateStatus) bool { return c.Addr == f.Addrs[m.ID] })
	}

	switch {
	case expired != nil:
		state := Down
		if f.Status != nil && f.members(acceptsClients) != nil {
			state = AtRisk
		}
		return Finding{state, causeCertificate, listCertificates(expired, "expired") + ", so new connections fail",
			howToRenew(expired) + ". Do not restart any node before that"}
	case due != nil:
		return Finding{AtRisk, causeCertificate, listCertificates(due, "expires") + "; new connections will then fail",
			howToRenew(due)}
	}
	return Finding{}
}

// listCertificates returns a clause for each certificate. A CA that several nodes share is listed once.
func listCertificates(all []proto.CertificateStatus, verb string) string {
	var clauses []string
	for _, c := range all {
		owner := c.Addr
		if c.CA {
			owner = fmt.Sprintf("the CA %.64q", c.Subject)
		}
		clause := fmt.Sprintf("the certificate of %s %s at %s", owner, verb, c.Expires.UTC().Format(time.RFC3339))
		if !slices.Contains(clauses, clause) {
			clauses = append(clauses, clause)
		}
	}
	return list(clauses, "; ")
}

func howToRenew(all []proto.CertificateStatus) string {
	if slices.ContainsFunc(all, func(c proto.CertificateStatus) bool { return c.CA }) {
		return "Rotate the CA on all nodes and clients"
	}
	return "Overwrite the node's certificate files, which it reloads automatically"
}
