package services

import (
	"errors"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// A restore, and a recovery that may have lost writes, can lack the files of servers that still run. Such a
// cluster grants no locks for one session lease. The servers use that time to register again, which is
// called relisting. Their writes do not wait as locks do, and callers keep the instances that they know.

// ErrRelisting says why a caller keeps its list of instances.
var ErrRelisting = errors.New("the cluster was just restored or recovered, and servers are still registering again")

// IsRelisting reports whether a cluster that serves clients may lack instances whose servers run. begun is
// the content of ctl.Begun, which all users may read.
func IsRelisting(begun []byte) bool {
	record, _ := ctl.ParseBegun(begun)
	return record.Phase == ctl.PhaseServing && record.Root != record.Cluster
}

// IsInstance reports whether callers may take a file for a server: it is below DefaultDir, or its value is
// an address with a port.
func IsInstance(path string, value []byte) bool {
	if IsInDefaultDir(path) {
		return true
	}
	in, err := ParseInstance(value)
	return err == nil && in.Port != 0
}

// IsInDefaultDir reports whether a path is below DefaultDir.
func IsInDefaultDir(path string) bool { return strings.HasPrefix(path, DefaultDir+"/") }

// Registers reports whether a transaction writes the ephemeral file at path as a registration, and so not
// as a lock. link is the file's session or TTL. The path alone does not decide, because a program can
// create /services/db/primary if it is missing, and rely on being the only one.
//
// The libraries' registrations check the drain mark of their file, in any directory. Other programs
// register with a write below DefaultDir that has no condition, and so excludes no rival.
func Registers(steps []store.Step, path, link string) bool {
	if ctl.LockOf(path, link) != "" {
		return false
	}
	path = strings.TrimPrefix(path, ctl.Unhealthy)
	checksMark := func(s store.Step) bool { return s.Kind == store.Check && s.Path == ctl.Drained+path }
	return slices.ContainsFunc(steps, checksMark) || IsInDefaultDir(path) && !slices.ContainsFunc(steps, isCondition)
}

// isCondition reports whether a step can fail because of another client's write. The checks of the client's
// own session and user do not count.
func isCondition(s store.Step) bool {
	if strings.HasPrefix(s.Path, ctl.Sessions+"/") || strings.HasPrefix(s.Path, ctl.Users+"/") {
		return false
	}
	return s.Kind != store.Set && s.Kind != store.Del || s.Rev != store.Clobber
}
