package web

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/store"
)

// forcedHeader keeps clients away from a superseded cluster that still serves. A cluster with a forced
// quorum sends the header, and clients repeat the greatest value that they have received. Any client can
// forge a value, so the header affects only the request that carries it.
const forcedHeader = "Doozer-Forced"

// maxForcedForks limits the size of forcedHeader, for proxies.
const maxForcedForks = 12

var errSuperseded = otherError(http.StatusServiceUnavailable,
	"this client has used a forced cluster, which supersedes that of this node")

// formatForced returns the value of forcedHeader for a cluster's lineage: its last forks up to the
// latest forced quorum. The value sorts after the values of earlier forced quorums. It is "" if no
// quorum was ever forced.
func formatForced(line lineage.Line) string {
	for i, f := range slices.Backward(line) {
		if f.Declared > 0 {
			forks := ctl.FormatLine(line[max(0, i+1-maxForcedForks) : i+1])
			return fmt.Sprintf("%016x.%s", f.Declared, base64.RawURLEncoding.EncodeToString(forks))
		}
	}
	return ""
}

// parseForced returns the forks in a text of formatForced, and nil for any other text.
func parseForced(text string) lineage.Line {
	_, encoded, _ := strings.Cut(text, ".")
	forks, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || strings.Count(string(forks), "\n") > maxForcedForks {
		return nil
	}
	return ctl.ParseLine(forks)
}

// forcedValue caches the value that this node sends in the header Doozer-Forced. It is valid for one
// revision of ctl.Line, the file that lists the cluster's recoveries.
type forcedValue struct {
	rev  int64
	line lineage.Line
	text string

	// epoch is the cluster id after the latest recovery that may have lost writes, or "": see epochOf.
	// Caching it is safe, since each recovery writes ctl.Line.
	epoch string
}

// forcedIn returns what this node sends in the header Doozer-Forced, as of v. Each request needs it, so
// the latest value is cached.
func (s *Server) forcedIn(v store.View) *forcedValue {
	file, rev := v.Get(ctl.Line)
	own := s.forced.Load()
	if own == nil || own.rev != rev {
		line := ctl.ParseLine(file)
		own = &forcedValue{rev, line, formatForced(line), epochOf(v, line)}
		s.forced.Store(own)
	}
	return own
}

// checkForced returns the value of the header Doozer-Forced for the response. It returns errSuperseded
// if the same header in the request shows that a forced quorum has replaced this node's cluster.
func (rq *request) checkForced() (string, error) {
	v := rq.cfg.Store.View()
	own, told := rq.forcedIn(v), rq.r.Header.Get(forcedHeader)
	if told != "" && told != own.text && parseForced(told).Supersedes(lineage.Tip{Cluster: lineage.Of(v).ID, Line: own.line}) {
		return "", errSuperseded
	}
	return own.text, nil
}
