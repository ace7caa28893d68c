package proto

import "strings"

// releasedDetails has the texts that stand for a reason up to release 1.1.0. The first row that
// fits counts. A new reason needs no row.
var releasedDetails = []struct {
	code   Response_Err
	detail string
	reason Reason
}{
	{Response_OTHER, DetailNotDurable, ReasonNotDurable},
	{Response_OTHER, DetailOutcomeUnknown, ReasonOutcomeUnknown},
	{Response_OTHER, DetailNoQuorum, ReasonNoQuorum},
	{Response_OTHER, DetailNodeFull, ReasonNodeFull},
	{Response_OTHER, DetailOverQuota, ReasonOverQuota},
	{Response_OTHER, DetailDenied, ReasonDenied},
	{Response_OTHER, DetailNoJournals, ReasonNoJournals},
	{Response_OTHER, DetailValueTooLarge, ReasonValueTooLarge},
	{Response_OTHER, DetailOldNodes, ReasonOldNodes},
	{Response_OTHER, DetailSecretsDiffer, ReasonSecretsDiffer},
	{Response_TOO_LATE, DetailRecovered, ReasonRecovered},
	{Response_TOO_LATE, DetailRightsChanged, ReasonRightsChanged},
	{Response_READONLY, DetailNoTree, ReasonNoTree},
}

// ReasonInDetail returns the reason of an error that came without one, as from a node up to release
// 1.1.0, or "".
func ReasonInDetail(code Response_Err, detail string) Reason {
	for _, row := range releasedDetails {
		if code == row.code && HasDetail(detail, row.detail) {
			return row.reason
		}
	}
	return ""
}

// HasDetail reports whether detail is want, apart from a step before it and a colon with more text
// after it.
func HasDetail(detail, want string) bool {
	_, ofStep := CutStep(detail)
	if ofStep != "" {
		detail = ofStep
	}
	rest, ok := strings.CutPrefix(detail, want)
	return ok && (rest == "" || strings.HasPrefix(rest, ": "))
}
