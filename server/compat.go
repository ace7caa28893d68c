package server

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file has what keeps earlier programs working: the two forms of a request for a list, the
// signal for older Go clients to leave, and the exported names for the contents of internal/api.
// Other modules cannot import that package, so these names stay. New code in this module uses
// internal/api.

// listForm tells the forms of a GETDIR or WALK apart. With an offset and no limit, the request has
// the form of 2012, and asks for the one entry at that offset. Otherwise it has the form of 2011,
// and asks for a stream of entries, in which an offset below 0 counts as 0.
func listForm(call *proto.Call) (stream bool, offset int) {
	if call.All(proto.HasOffset) && !call.All(proto.HasLimit) {
		return false, int(call.Offset)
	}
	return true, max(int(call.Offset), 0)
}

// isDiscovery reports whether a WATCH has the form with which Go clients up to 1.2.0 discover
// nodes. Later ones send same_rights, even if it is false.
func isDiscovery(call *proto.Call) bool {
	return string(call.Path) == addrGlob &&
		!call.All(proto.HasSameRights) && !call.Previous && !call.All(proto.HasUntil)
}

// leaveSignal returns the response that a discovery watch at the node self gets before ev, if any.
//
// A member that shuts down but keeps its membership sets ctl.Leaving, and rewrites its address. Go
// clients up to 1.1.0 only leave a node whose address is deleted or invalid, and the tree can have
// neither: the entry makes the node a member, and programs parse it. So this node reports the rewrite
// as a deletion and a write in one transaction, which leads to the same state.
func leaveSignal(v store.View, self string, ev *store.Event) (_ reply, ok bool) {
	_, leaving := v.Stat(ctl.NodeFile(self, ctl.Leaving))
	if ev.Del || ev.Path != ctl.NodeFile(self, ctl.Addr) || leaving <= 0 || ev.Seqn <= leaving {
		return reply{}, false
	}
	return reply{flags: valid | isDel | more, path: ev.Path, rev: ev.Seqn, origin: ev.Fields}, true
}

// The errors that a Node returns for proposals and reads, in addition to those of the store.
var (
	// ErrReadonly: nothing was proposed or forwarded, so the client can repeat the write at another
	// node.
	ErrReadonly = api.ErrReadonly
	// ErrOutcomeUnknown: the write may have happened, or may still happen.
	ErrOutcomeUnknown = api.ErrOutcomeUnknown
	// ErrNoQuorum: no majority confirmed the read in time.
	ErrNoQuorum = api.ErrNoQuorum
)

// ErrNoSession is the error for a request that needs a session which does not exist.
var ErrNoSession = api.ErrNoSession

// Problem is how a response reports an error: with a Code, a Detail, and over HTTP a Status. A
// *Problem is an error that is reported as it is.
type Problem = api.Problem

// FormatError says why the cluster cannot use a newer format of mutations yet, which a write needs.
// Nothing was proposed. The nodes in Old have to be upgraded to Release. If there are none, the
// nodes in Silent have to answer first.
type FormatError = api.FormatError

// ProblemOf returns how a response reports an error. If a step of a transaction failed, the detail
// has its number, counted from 1.
func ProblemOf(err error) Problem { return api.ProblemOf(err) }

// ErrorCode returns the code and detail by which a response reports an error of the store or of a
// Node: see ProblemOf.
func ErrorCode(err error) (code proto.Response_Err, detail string) {
	p := ProblemOf(err)
	return p.Code, p.Detail
}

// IsOldNodes reports whether the detail of a response is that of a FormatError about old nodes.
func IsOldNodes(detail string) bool { return strings.HasPrefix(detail, proto.DetailOldNodes) }

// Lease returns the cluster's default lease in a view: how long a session lives after its last renewal.
func Lease(v store.View) time.Duration { return api.Lease(v) }

// LeaseOf returns how long a session lives after its last renewal.
func LeaseOf(v store.View, session string) time.Duration { return api.LeaseOf(v, session) }

// HoldsLong reports whether some steps give a file to a session whose lease is longer than that of
// the cluster.
//
// Deprecated: The files of all sessions are durable.
func HoldsLong(v store.View, steps []store.Step) bool {
	return slices.ContainsFunc(steps, func(s store.Step) bool {
		return s.Kind == store.Set && strings.HasPrefix(s.Path, ctl.Links+"/") && LeaseOf(v, string(s.Value)) > Lease(v)
	})
}

// CheckSession returns an error if a session cannot have that name. It must be the name of a file.
func CheckSession(name string) error { return api.CheckSession(name) }

// SessionSteps returns the transaction that creates a session, if rev is store.Missing, or renews
// it. With a lease of 0, the new session has the lease of the cluster.
func SessionSteps(v store.View, name string, rev int64, lease time.Duration, label string) []store.Step {
	return api.SessionSteps(v, name, rev, lease, label)
}

// LimitedSteps returns the steps that write a file with a TTL.
func LimitedSteps(path string, value []byte, rev int64, lifetime time.Duration) []store.Step {
	return api.LimitedSteps(path, value, rev, lifetime)
}

// EphemeralSteps returns the transaction that sets a file which is deleted with a session. Its
// first step fails if there is no such session.
func EphemeralSteps(path string, value []byte, rev int64, session string) []store.Step {
	return api.EphemeralSteps(path, value, rev, session)
}

// EphemeralError returns the error of a transaction that contains EphemeralSteps, without the number of
// the failed step. The argument before is the number of steps that precede them. It returns ErrNoSession
// if the session is missing.
func EphemeralError(err error, before int) error { return api.EphemeralError(err, before) }

// WithoutStep returns the error of a transaction without the number of the failed step.
func WithoutStep(err error) error { return api.WithoutStep(err) }

// StatusAfterRead returns a node's status. A member without a read lease reads first, unless sync is
// nil, so that the status shows whether the node can get a lease.
func StatusAfterRead(
	ctx context.Context,
	status func(context.Context) (*proto.Status, error),
	sync func(context.Context) error,
) (*proto.Status, error) {
	return api.StatusAfterRead(ctx, status, sync)
}

// OpenFiles returns how many files and sockets this process may have open, or math.MaxInt32 if no
// limit is known.
func OpenFiles() int { return api.OpenFiles() }

// PageFiles returns how many connections the web UI may have, given the process's limit on open files.
func PageFiles(files int) int { return api.PageFiles(files) }
