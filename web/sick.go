package web

import (
	"fmt"
	"net/http"
	"strconv"
)

// sickHeader says that a majority of the members calls this node sick, or that it has lost quorum.
// Its value is the time in milliseconds over which clients should spread their moves to other nodes.
const sickHeader = "Doozer-Sick"

// setSickHeader sets sickHeader while the node is sick.
func (s *Server) setSickHeader(h http.Header) {
	if s.cfg.Node.IsSick() {
		h.Set(sickHeader, strconv.FormatInt(s.cfg.Node.Spread().Milliseconds(), 10))
	}
}

// appendSickComment appends an SSE comment line while this node is sick, so that the client moves to
// another node. It replaces sickHeader, since an open stream can send no more headers. Other readers
// of events ignore a comment.
func (s *Server) appendSickComment(b []byte) []byte {
	if s.cfg.Node.IsSick() {
		return fmt.Appendf(b, ": sick %d\n", s.cfg.Node.Spread().Milliseconds())
	}
	return b
}
