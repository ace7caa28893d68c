package main

import (
	"errors"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// shipped is the cluster of the manual, from init and join, whose nodes run their gateways.
type shipped struct {
	*testcluster.Cluster
	t       *testing.T
	doozerd string // the program for the next start of a node
}

// startShipped starts a cluster with the given doozerd, and returns when all gateways serve.
func startShipped(t *testing.T, members int, doozerd string) *shipped {
	s, env := &shipped{t: t, doozerd: doozerd}, installAsChild(t)
	s.Cluster = testcluster.ForTest(t, testcluster.Config{
		Members: members, Doozerd: doozerd, Settings: []string{"etcd = :0"}, Ports: []string{"-etcd"},
		Rights: []string{"write /etcd/.app.**"}, Env: env[len(env)-1:],
		Launch: func(name string, cmd *exec.Cmd) (*testcluster.Process, error) {
			current := exec.Command(s.doozerd, cmd.Args[1:]...)
			current.Env = cmd.Env
			return testcluster.Start(name, current)
		},
	})
	s.awaitGateways()
	return s
}

func (s *shipped) awaitGateways() {
	ctx := patientContext(s.t)
	assert.Equal(s.t, nil, s.AwaitWell(ctx))
	assert.Equal(s.t, nil, s.AwaitEtcd(ctx))
}

// roll restarts one node after the other.
func (s *shipped) roll() {
	for i := range s.Machines {
		assert.Equal(s.t, nil, s.Restart(patientContext(s.t), i))
		s.awaitGateways()
	}
}

// upgrade replaces one node after the other by this version, and tells b which gateways are still old.
func (s *shipped) upgrade(b *busyClient) {
	for i := range s.Machines {
		b.setOld(i, true)
	}
	s.doozerd = "doozerd"
	for i := range s.Machines {
		assert.Equal(s.t, nil, s.Stop(patientContext(s.t), i))
		b.setOld(i, false)
		assert.Equal(s.t, nil, s.Start(i))
		s.awaitGateways()
	}
}

// crash kills some nodes, or all, and starts them again.
func (s *shipped) crash(machines ...int) {
	s.Kill(machines...)
	assert.Equal(s.t, nil, s.Start(machines...))
	s.awaitGateways()
}

func TestBusyClientThroughRestartsAndRecoveries(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	s := startShipped(t, 3, "doozerd")
	b := startBusyClient(t, s.Cluster)
	s.roll()
	assert.Equal(t, nil, errors.Join(b.checkAfter("a rolling restart")...))

	s.crash(1, 2)
	b.checkAfter("a recovery with a survivor")
	s.crash()
	b.checkAfter("a recovery without a survivor")
}

// buildLatestRelease returns the doozerd of the latest release. Its other programs are next to it.
func buildLatestRelease(t *testing.T) string {
	testenv.NeedsRelease(t, testenv.LatestRelease)
	source, err := testenv.ReleaseSource(testenv.LatestRelease)
	assert.Equal(t, nil, err)
	dir := t.TempDir()
	assert.Equal(t, nil, testenv.BuildProgramsIn(source, dir, "./cmd/doozerd", "./cmd/doozer-backup"))
	assert.Equal(t, nil, testenv.BuildProgramsIn(filepath.Join(source, "cmd", "doozer-etcd"), dir, "."))
	return filepath.Join(dir, "doozerd")
}

// The cluster was recovered before the upgrade, so its ID is no longer that of its first ancestor. The stop
// of a cluster's only node fails the calls at its old gateway. No other call may fail.
func TestBusyClientThroughUpgrade(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	old := buildLatestRelease(t)
	for name, members := range map[string]int{"one node": 1, "three nodes": 3} {
		t.Run(name, func(t *testing.T) {
			s := startShipped(t, members, old)
			s.crash()
			b := startBusyClient(t, s.Cluster)
			s.upgrade(b)
			for _, err := range b.checkAfter("the upgrade") {
				assert.T(t, members == 1 && errors.Is(err, errAtOldGateway), err)
			}
			if members > 1 {
				s.roll()
				assert.Equal(t, nil, errors.Join(b.checkAfter("a rolling restart after the upgrade")...))
			}
			s.crash()
			b.checkAfter("a recovery")
		})
	}
}
