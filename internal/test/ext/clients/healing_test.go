package clients

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// A secretSource is a way in which a program gets its secret and its CA.
type secretSource struct {
	name string
	// env has the program's variables. $dir has the deployed files, and $uri and $secret are the first values.
	// Without variables, the program has the secret in its code, and the CA in an option.
	env string

	fixedSecret bool   // the program never learns of a new secret
	fixedCA     string // the languages in which it never learns of a new CA
}

// secretSources returns the columns of the table.
func secretSources() []secretSource {
	const cluster = "DOOZER_URI=$uri DOOZER_TLSCA=$dir/ca.pem "
	return []secretSource{
		{name: "code", fixedSecret: true, fixedCA: "python typescript"}, // Go's option is a path
		{name: "variable", env: cluster + "$variable=$secret", fixedSecret: true},
		{name: "secret-file", env: cluster + "${variable}_FILE=$dir/secret"},
		{name: "secret-file-of-a-parent-doozer", env: cluster + "$variable=$secret ${variable}_FILE=$dir/secret"},
		{name: "named-client-file", env: "DOOZER_CLIENT_FILE=$dir/app.client"},
		{name: "default-client-file", env: "HOME=$dir"},
		{name: "default-client-file-and-secret-file", env: "HOME=$dir ${variable}_FILE=$dir/secret"},
	}
}

// A rotation is a row of the table. Its steps happen to a service in each language and with each source.
// All services work before the first step.
type rotation struct {
	name  string
	node  nodeKind
	links bool // the files are symbolic links, as in a volume of Kubernetes
	steps []healingStep
}

// rotations returns the rows of the table. allHeal expects a clear error from a source that is fixed.
func rotations() []rotation {
	type steps = []healingStep
	return []rotation{
		{name: "second secret in time, by a rename", steps: steps{
			addSecret, deploy, removeOldSecret, noCallFails, allHeal}},
		{name: "second secret in time, by a swap of links", links: true, steps: steps{
			addSecret, deploy, removeOldSecret, noCallFails, allHeal}},
		{name: "second secret late", steps: steps{
			addSecret, removeOldSecret, allAreDenied, deploy, allHeal}},
		{name: "files missing for a moment", steps: steps{
			addSecret, deleteFiles, removeOldSecret, allAreDenied, deploy, allHeal}},
		{name: "files empty for a moment", steps: steps{
			addSecret, emptyFiles, removeOldSecret, allAreDenied, rewriteFiles, allHeal}},
		{name: "user created again with the same secret", steps: steps{
			removeUser, allAreDenied, createUser, allHeal}},
		{name: "user created again with a new secret", steps: steps{
			removeUser, allAreDenied, replaceUser, deploy, allHeal}},
		{name: "secret of the cluster", node: nodeWithoutTLS, steps: steps{
			replaceClusterSecret, allAreDenied, deploy, allHeal}},
		{name: "intermediate CA", node: nodeWithIntermediateCA, steps: steps{
			replaceCA, deploy, allHeal}},
	}
}

// In all three libraries, a mirror, a discovery, a registration, a loop over leaders and plain calls work
// again after each rotation, without a restart. The rows mostly wait, so all run at once.
func TestProgramsHeal(t *testing.T) {
	t.Parallel()
	// The nodes outlast the services, which would otherwise go on dialing ports that other tests get.
	shared := testcluster.ForTest(t, testcluster.Config{Members: 1})
	var sites []*site
	for i, r := range rotations() {
		sites = append(sites, newSite(t, fmt.Sprint("app", i), r, shared))
	}
	drivers := startHealingDrivers(t)

	var rows sync.WaitGroup
	defer rows.Wait()
	for _, s := range sites {
		rows.Go(func() {
			t.Run(s.rotation.name, func(t *testing.T) {
				if err := s.run(drivers); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

// allHeal makes a change, and waits until each service has it. A service whose source is fixed has to keep
// its old state, and to name the cause.
func allHeal(s *site) error {
	old := s.value
	if err := s.publish(); err != nil {
		return err
	}
	return s.forAll(func(v service) error {
		switch {
		case s.hasNewSecret && v.fixedSecret:
			return s.awaitDenial(v, old)
		case s.hasNewCA && strings.Contains(v.fixedCA, v.language): // the library takes that for an outage, so get would wait
			return cmp.Or(s.awaitError(v, "try", "", "certificate"), s.expect(v, "state", stateOf(old)))
		}
		return s.awaitWorking(v)
	})
}

// allAreDenied makes a change, and waits until each service has noticed that its login is refused.
func allAreDenied(s *site) error {
	// A node ends a watch of a removed login no later than at the next change.
	if err := s.set(s.dir+"unread", rand.Text()); err != nil {
		return err
	}
	return s.forAll(func(v service) error { return s.awaitDenial(v, s.value) })
}

// noCallFails checks the first call of each service that can know the new secret.
func noCallFails(s *site) error {
	return s.forAll(func(v service) error {
		if v.fixedSecret {
			return nil
		}
		return s.expect(v, "get", s.value)
	})
}
