package api

import (
	"context"
	"time"

	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Node is the contract between a node and all its ports. A node has every method, so no port has a
// fallback for a missing one. Package apitest has the implementation for tests.
//
// The methods are called from many goroutines. Those with a context return when it ends at the latest, and
// the others never block. The node checks no secret: that is the job of the port.
type Node interface {
	// ID returns the node's id.
	ID() string

	// Propose starts agreement on mutations. Each of them is completed exactly once, possibly before
	// Propose returns. After the call the slice belongs to the caller again, and the mutations to the node.
	Propose(ps []Proposal)
	// Read asks the node to call r.ReadReady when the store can be read linearizably. That call happens
	// exactly once, within the node's time limit, and possibly before Read returns.
	Read(r Reader)
	// Hurry makes the node process the proposals and reads soon. It may do so before it returns.
	Hurry()
	// Sync is Read and Hurry for a caller that waits. When it returns nil, the store shows each change that
	// any node had acknowledged, or shown to a reader, before the call.
	Sync(ctx context.Context) error

	// Status returns the state of the node, and its view of the members.
	Status(ctx context.Context) (*proto.Status, error)
	// Clients returns the busiest clients of all nodes. It is only for administrators and monitors.
	Clients(ctx context.Context) *proto.Load
	// Watchers returns the watches of all nodes for a query with a revision, whoever may see them: see ListWatchers.
	Watchers(ctx context.Context, q *proto.WatchersQuery) *proto.Watchers
	// ForwardReports passes the reports of mirrors to the node with an id, which serves their stream.
	ForwardReports(ctx context.Context, id string, reports []*proto.ForwardedReport) error
	// Journals returns the state of the other nodes' journals by node id, as of some seconds ago.
	Journals() map[string]*proto.OwnJournal
	// OtherRejections returns the rejections at the other nodes, as of some seconds ago. The first call after a
	// pause waits for these nodes, until ctx ends.
	OtherRejections(ctx context.Context) []proto.Rejection
	// IsSick reports whether a majority of the members calls the node sick, or the node has lost quorum.
	// Each response says so then.
	IsSick() bool
	// Spread returns the time over which the node's clients should spread their moves to other nodes.
	Spread() time.Duration
	// Now returns the cluster's time.
	Now() time.Time

	// The ports share what the following methods return, which is the same at each call.

	// Users returns the table of the users in the tree.
	Users() *rights.Users
	// Durable returns the tracker of the revisions that are on disk, or nil if no write can be durable.
	Durable() *durable.Tracker
	// Limits returns the limits on clients, watches and buffers.
	Limits() *Limits
	// Audit returns the log of failed logins and refused requests.
	Audit() *audit.Log
}

// Proposal is a mutation, and the Completer that receives its result. Write.Prepare makes those of clients.
type Proposal struct {
	Mutation []byte // must not be modified any more
	Tag      uint64 // identifies the proposal for its Completer
	To       Completer

	Guarded *rights.GuardedWrite // checks the client's permissions; nil allows the write
	MayWait time.Duration        // MayWait is how long the node may delay the proposal, to batch it with others.
	Renews  bool                 // Renews marks a session renewal, which may overtake earlier writes of its connection.
	IsOwn   bool                 // IsOwn marks a write that the node has made or checked itself.
	// ID identifies the write across retries: see store.Identify. It may be zero.
	ID store.WriteID
	// Author names the client, as in "user@10.0.0.7". Under overload, the node serves users in turn, or
	// addresses if there is no user.
	Author string
}

// Completer receives the results of proposals. The node's loop calls it, so it must be quick, and
// must not block.
type Completer interface {
	// Complete reports that the proposal was applied as revision seqn, or why it failed. After an
	// error of the store, seqn is used up as well. After a *store.QuotaError or ErrReadonly,
	// nothing was proposed. The error may also be ErrOutcomeUnknown.
	Complete(tag uint64, seqn int64, err error)
	// Flush is called once after a batch of calls of Complete.
	Flush()
}

// TimedCompleter is a Completer that may delay its answer until the write is durable, and can include
// that delay in the write's measured latency.
type TimedCompleter interface {
	Completer
	// CompleteTimed is called instead of Complete, with the write's latency so far in took. If it returns
	// true, the completer records the write's latency in the metrics, and the node does not.
	CompleteTimed(tag uint64, seqn int64, err error, now time.Time, took time.Duration) (counts bool)
}

// Reader waits until the store can be read linearizably. The node's loop calls it, so it must be quick,
// and must not block.
type Reader interface {
	// ReadReady reports that from now on the store's view is linearizable for reads that arrived
	// before the call of Node.Read. If that cannot be confirmed, err is ErrNoQuorum.
	ReadReady(err error)
	// Flush is called once after a batch of calls of ReadReady.
	Flush()
}

// FileReader is a Reader with reads of single files. The node may know that these files are up to date,
// and answer the reads, before the whole tree can be read linearizably.
type FileReader interface {
	Reader
	// ReadCurrent answers the reads of those files that are up to date according to files, and reports
	// whether no read is left. If so, ReadReady is not called. Flush follows in both cases.
	ReadCurrent(files CurrentFiles) (done bool)
}

// CurrentFiles says which files of the store's view can be read linearizably.
type CurrentFiles interface {
	// IsCurrent reports whether the view has a file at path, of which no node had a newer version
	// at the call of Node.Read.
	IsCurrent(path string) bool
}

// Waiter is a Completer and a Reader for a goroutine that waits for the results. Its buffer has to hold all
// expected results, so that the node's loop never blocks.
type Waiter chan Result

// Result is the result of a write or a read. Only a write has a tag and a revision.
type Result struct {
	Tag uint64
	Rev int64
	Err error
}

// NewWaiter returns a Waiter for one result.
func NewWaiter() Waiter { return make(Waiter, 1) }

// Complete implements Completer.
func (w Waiter) Complete(tag uint64, seqn int64, err error) { w <- Result{tag, seqn, err} }

// ReadReady implements Reader.
func (w Waiter) ReadReady(err error) { w <- Result{Err: err} }

// Flush does nothing, because there is no connection.
func (w Waiter) Flush() {}

// Await returns the next result. If ctx ends first, it returns that error, and a write may still happen.
func (w Waiter) Await(ctx context.Context) (rev int64, err error) {
	select {
	case r := <-w:
		return r.Rev, r.Err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}
