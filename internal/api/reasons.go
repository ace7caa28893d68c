package api

import (
	"strings"

	"github.com/ha/doozer/proto"
)

// reasons names the errors that share their code with others, and that clients have to tell apart.
// Over TCP, clients recognize them by the beginning of the detail, so that decides here, too. The
// first row that fits counts. The names never change. doc/http.md and web/static/openapi.json list
// them.
var reasons = []struct {
	code   proto.Response_Err
	detail string
	name   string
}{
	{proto.Response_OTHER, proto.DetailNotDurable, "NOT_DURABLE"},
	{proto.Response_OTHER, proto.DetailOutcomeUnknown, "OUTCOME_UNKNOWN"},
	{proto.Response_OTHER, proto.DetailNoQuorum, "NO_QUORUM"},
	{proto.Response_OTHER, proto.DetailNodeFull, "NODE_FULL"},
	{proto.Response_OTHER, detailHTTPWatches, "NODE_FULL"},
	{proto.Response_OTHER, proto.DetailOverQuota, "OVER_QUOTA"},
	{proto.Response_OTHER, proto.DetailDenied, "PERMISSION_DENIED"},
	{proto.Response_OTHER, proto.DetailNoJournals, "NO_JOURNALS"},
	{proto.Response_OTHER, proto.DetailValueTooLarge, "VALUE_TOO_LARGE"},
	{proto.Response_OTHER, proto.DetailOldNodes, "OLD_NODES"},
	{proto.Response_TOO_LATE, proto.DetailRecovered, "RECOVERED"},
	{proto.Response_TOO_LATE, proto.DetailRightsChanged, "RIGHTS_CHANGED"},
}

// ReasonOf returns the stable name of a problem's cause, or "" if its code says all that a program
// needs.
func ReasonOf(p Problem) string {
	detail := p.Detail
	if strings.HasPrefix(detail, proto.DetailStep) {
		_, detail, _ = strings.Cut(detail, ": ")
	}
	for _, row := range reasons {
		if p.Code == row.code && strings.HasPrefix(detail, row.detail) {
			return row.name
		}
	}
	return ""
}
