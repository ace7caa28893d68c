// Package rules tests the rules that the nodes decide for all clients: compare-and-set, paths, the time for a
// holder to stop, registrations with their drains, and the fields of instances.
//
// Each rule has one table of cases. Each case runs with six drivers: TCP and HTTP without a library, the command
// doozer, and the libraries for Go, Python and TypeScript. The driver acts as a restricted user at one node, while
// an administrator prepares and observes the tree at another one. This runs one case with one driver:
//
//	go test ./rules -run TestCurrentRelease/paths/empty_at_the_start/python
package rules

import (
	"context"
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// sessionLease is the lease of the clusters. It is far longer than a case, so no session expires and no lock
// passes on because time has passed, unless a case chooses a shorter lease.
const sessionLease = 30 * time.Minute

var patience = flag.Duration("patience", time.Minute, "how long a case may take before it fails")

func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "16"); err != nil { // the cases mostly wait
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	programs := []string{"./cmd/doozerd", "./cmd/doozer", "./cmd/doozer-backup"}
	os.Exit(testenv.Programs{Tests: m, Packages: programs, Folder: webtest.Repository}.Run())
}

// All drivers pass all cases at the nodes of this release.
func TestCurrentRelease(t *testing.T) {
	t.Parallel()
	s := startSite(t, testcluster.Config{})
	s.drivers = currentDrivers(t)
	s.drivers[viaTCP], s.drivers[viaHTTP] = newTCPDriver, newHTTPDriver
	s.runTables(t)
}

// currentDrivers returns the drivers for the command and the libraries of this release.
func currentDrivers(t *testing.T) map[string]newDriver {
	webtest.TrackPrograms(t)
	webtest.TrackFolder(t, webtest.Repository+"/client/python/src")
	webtest.TrackFolder(t, webtest.Repository+"/client/typescript/src")
	drivers := scriptDrivers(t, webtest.Repository)
	drivers[viaGo], drivers[viaCLI] = newGoDriver, cliDrivers("doozer")
	return drivers
}

// A site is a cluster, and the drivers that are tested at it.
type site struct {
	cluster *testcluster.Cluster
	drivers map[string]newDriver

	admin  *client.Client // at the first node
	user   login          // the drivers' user, at the last node
	oncall login          // another user with the same permissions, at the node in the middle

	hasOldNodes, hasOldClients bool // they are of the latest release
}

// userRules returns the permissions of the users. Each case has a directory in /rules, and a service.
func userRules() []string {
	return []string{"write /rules/**", "write /services/**", "none /rules/*/*/secret", "none /services/*/secret"}
}

// startSite starts a cluster with users. It has no TLS, so that a relay can read the requests.
func startSite(t *testing.T, cfg testcluster.Config) *site {
	cfg.Security, cfg.Rights = testcluster.NoTLS, userRules()
	s := &site{cluster: testcluster.ForTest(t, cfg)}
	machines := s.cluster.Machines

	admin := s.cluster.Admin.Config()
	admin.Pinned, admin.Patient = true, true
	s.admin = require.Value(admin.Dial(t.Context(), machines[0].Addr))(t)
	t.Cleanup(func() { s.admin.Close() })
	_, err := s.admin.Set(t.Context(), "/ctl/lease", client.Clobber, []byte(sessionLease.String()))
	assert.Equal(t, nil, err)

	s.user = s.loginAt(len(machines)-1, s.cluster.User)
	s.oncall = s.loginAt(len(machines)/2, require.Value(s.cluster.AddUser(t.Context(), "oncall", userRules()...))(t))
	return s
}

func (s *site) loginAt(machine int, user testcluster.Login) login {
	m := s.cluster.Machines[machine]
	return login{Addr: m.Addr, HTTP: m.HTTP, Secret: user.Secret}
}

// runTables runs the cases that apply to the site's releases, all in parallel.
func (s *site) runTables(t *testing.T) {
	for name, cases := range map[string][]ruleCase{
		"compare-and-set": compareAndSetCases(),
		"paths":           pathCases(),
		"holders":         holderCases(),
		"takers":          takerCases(),
		"registrations":   registrationCases(),
		"drains":          drainCases(),
		"instances":       instanceCases(),
		"requests":        requestCases(),
	} {
		for _, one := range cases {
			for via := range s.drivers {
				if s.runs(one, via) {
					t.Run(name+"/"+one.name+"/"+via, func(t *testing.T) {
						t.Parallel()
						ctx, cancel := context.WithTimeout(t.Context(), *patience)
						defer cancel()
						one.run(s.newTrial(ctx, t, one, via))
					})
				}
			}
		}
	}
}

// runs reports whether a case applies to a driver at this site.
func (s *site) runs(one ruleCase, via string) bool {
	return one.unable[via] == "" && (!s.hasOldClients || one.oldClients) && (!s.hasOldNodes || one.oldNodes != leftOut)
}
