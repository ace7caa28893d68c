package web

import (
	"fmt"
	"net/http"
	"strconv"
	"time"
)

// sickHeader says that a majority of the members calls this node sick, or that it has lost quorum.
// Its value is the time in milliseconds over which clients should spread their moves to other nodes.
const sickHeader = "Doozer-Sick"

// sicknessNode is a Node that knows whether it is sick. Other nodes never are.
type sicknessNode interface {
	Sickness() (spread time.Duration, isSick bool)
}

func (s *Server) sickness() (spread time.Duration, isSick bool) {
	if node, ok := s.cfg.Node.(sicknessNode); ok {
		return node.Sickness()
	}
	return 0, false
}

// setSickHeader sets sickHeader while the node is sick.
func (s *Server) setSickHeader(h http.Header) {
	if spread, isSick := s.sickness(); isSick {
		h.Set(sickHeader, strconv.FormatInt(spread.Milliseconds(), 10))
	}
}

// appendSickComment appends an SSE comment line while this node is sick, so that the client moves to
// another node. It replaces sickHeader, since an open stream can send no more headers. Older clients
// ignore a comment.
func (s *Server) appendSickComment(b []byte) []byte {
	if spread, isSick := s.sickness(); isSick {
		return fmt.Appendf(b, ": sick %d\n", spread.Milliseconds())
	}
	return b
}
