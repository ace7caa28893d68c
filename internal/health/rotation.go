package health

import "strings"

// unfinishedRotation names the nodes that still accept the old secrets, or the old CA.
func (f Facts) unfinishedRotation() Finding {
	var secrets, signs, trusts []string
	for addr, r := range f.Status.Rotations {
		if r.OldSecrets {
			secrets = append(secrets, addr)
		}
		if r.NextCA {
			signs = append(signs, addr)
		} else if r.OldCA {
			trusts = append(trusts, addr)
		}
	}

	var clauses []string
	add := func(addrs []string, verb, object string) {
		if addrs != nil {
			clauses = append(clauses, subject(addrs, "still "+verb+"s ", "still "+verb+" ")+object)
		}
	}
	add(secrets, "accept", "the old secrets")
	add(signs, "sign", "with the old CA")
	add(trusts, "trust", "the old CA")
	if clauses == nil {
		return Finding{}
	}
	return Finding{AtRisk, causeRotation, "a rotation is unfinished: " + strings.Join(clauses, "; "),
		`Other machines may be further behind. Repeat your latest "doozerd rotate" command: ` +
			"it names those that need a join or a restart, or the next step"}
}
