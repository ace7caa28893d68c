package web

import (
	"encoding/hex"
	"net/http"
	"strconv"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/store"
)

// A write with the parameters id and stamp can be sent again, and happens once. They are URL parameters
// because a proxy may drop headers.

// The headers of answers.
const (
	// stampHeader names the cluster and a recent revision. The client repeats it in the URL parameter
	// "stamp" of later writes that have an id.
	stampHeader = "Doozer-Stamp"
	// recordedHeader says that the response has the stored outcome of a write with an id, which holds for
	// all its retries.
	recordedHeader = "Doozer-Recorded"
	// the milliseconds over which clients should spread their reconnections to other nodes
	spreadHeader = "Doozer-Spread"

	// sessionIDsHeader tells clients that the routes of sessions, locks and elections also accept write
	// ids, which make retries safe.
	sessionIDsHeader = "Doozer-Session-Ids"
)

// freshStamp returns the cluster and its current revision as a store.Stamp in hex, which clients send
// with the ids of later writes. It returns "" while the tree's format has no ids.
func (s *Server) freshStamp() string {
	stamp, ok := s.cfg.Store.View().Stamp()
	if !ok {
		return ""
	}
	var room [store.StampLen]byte
	return hex.EncodeToString(stamp.Append(room[:0]))
}

// setFailoverHeaders tells a client what it needs to repeat its requests at another node.
func (s *Server) setFailoverHeaders(h http.Header) {
	if stamp := s.freshStamp(); stamp != "" {
		h.Set(stampHeader, stamp)
		h.Set(sessionIDsHeader, "1")
	}
	if spread := s.cfg.Node.Spread(); spread > 0 {
		h.Set(spreadHeader, strconv.FormatInt(spread.Milliseconds(), 10))
	}
}

// serveStamp answers with a store.Stamp, the cluster and recent revision that a client sends with the id
// of a retryable write. It needs no quorum.
func (rq *request) serveStamp() error {
	return rq.send(struct {
		Stamp string `json:"stamp,omitempty"`
	}{rq.freshStamp()})
}

// parseWriteID reads the URL parameters "id" and "stamp", which make a write safe to retry. It records
// errors in q.
func (rq *request) parseWriteID(q *query) {
	id, text := q.values.Get("id"), q.values.Get("stamp")
	stamp, err := hex.DecodeString(text)
	switch {
	case id == "" && text == "":
	case id == "":
		q.fail("the parameter stamp needs an id")
	case err != nil || text != "" && len(stamp) != store.StampLen:
		q.fail("the parameter stamp is invalid: use the value of the response header %s", stampHeader)
	default:
		if rq.write.ID, err = api.NewWriteID(rq.who, []byte(id), stamp); err != nil {
			q.fail("%v", err)
		}
	}
}

// withoutID returns a copy of the request without its write id, for a second write, since an id
// identifies only one write. The second write needs conditions that make it safe to repeat.
func (rq *request) withoutID() *request {
	further := *rq
	further.write.ID = store.WriteID{}
	return &further
}
