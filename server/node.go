package server

import (
	"time"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// Node is what the server needs from its node. The methods are called from many goroutines, and
// never block.
type Node interface {
	// ID returns the node's id, the response to SELF.
	ID() string
	// Propose starts agreement on mutations. Each of them is completed exactly once. After the call
	// the slice belongs to the caller again, and the mutations to the node.
	Propose(ps []Proposal)
	// Read asks the node to call r.ReadReady when the store can be read linearizably. That call happens
	// exactly once, within the node's time limit, and possibly before Read returns.
	Read(r Reader)
	// Hurry makes the node process the proposals and reads soon. It may do so before it returns.
	Hurry()
}

// Proposal is a mutation, and the Completer that receives its result.
type Proposal struct {
	Mutation []byte // must not be modified any more
	Tag      uint64 // identifies the proposal for its Completer
	To       Completer

	Guarded *rights.GuardedWrite // checks the client's permissions; nil allows the write
	MayWait time.Duration        // MayWait is how long the node may delay the proposal, to batch it with others.
	Renews  bool                 // Renews marks a session renewal, which may overtake earlier writes of its connection.
	IsOwn   bool                 // IsOwn marks a write that the node has made or checked itself.
	// ID identifies the write across retries: see store.Identify. It is set only if Config.TakesIDs is
	// true.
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
