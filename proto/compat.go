package proto

import "strings"

// releasedDetails maps the error texts of releases up to 1.1.0, which sent no Reason, to reasons. The
// first matching row counts. A new reason needs no row.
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

// HasDetail reports whether detail equals want, ignoring a step number before it and further text after
// a colon. For example, "step 2: over quota: /a is full" matches "over quota".
func HasDetail(detail, want string) bool {
	_, ofStep := CutStep(detail)
	if ofStep != "" {
		detail = ofStep
	}
	rest, ok := strings.CutPrefix(detail, want)
	return ok && (rest == "" || strings.HasPrefix(rest, ": "))
}
