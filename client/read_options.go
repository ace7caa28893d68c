package client

import (
	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/proto"
)

// A ReadOption selects the state that a read returns. Without options, reads are linearizable: they
// see every write that was answered before the read began.
type ReadOption struct {
	rev   int64
	at    bool
	past  bool
	local bool
	probe bool
	from  *conn.Cluster // the cluster that rev is from; nil: the current one
}

// At makes a read return the state at revision rev, which must be at least 1. The read waits for a
// revision in the future. If the node no longer has the revision, the client asks other nodes, and
// then returns [ErrTooLate].
func At(rev int64) ReadOption { return ReadOption{rev: rev, at: true} }

// Local makes a read return the node's own copy of the store. It may lack the latest writes, but
// needs no majority. Combined with At, it asks only one node.
func Local() ReadOption { return ReadOption{local: true} }

// Probe marks a [Client.Rev] as a periodic health check of the cluster. An unmarked Rev makes idle
// journals sync to disk, because its caller may later look for the returned revision in a journal, or
// after a power cut.
func Probe() ReadOption { return ReadOption{probe: true} }

// setRead applies the options of a read to its request.
func setRead(q *conn.Request, opts []ReadOption) {
	for _, o := range opts {
		if o.at {
			q.SetRev(o.rev)
			q.From = o.from
		}
		if o.past {
			q.Msg.Past = &isTrue
		}
		if o.local {
			q.Msg.Local = &isTrue
		}
		if o.probe && q.Msg.GetVerb() == proto.Request_REV {
			q.Msg.Stamp = []byte{} // an empty Stamp marks the REV as a mere check of the cluster: see Probe
		}
	}
}
