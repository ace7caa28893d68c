package server

import (
	"fmt"
	"net/http"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/proto"
)

// The errors that only TCP has. All others are in the table of package api.
var (
	errTagInUse    = newError(proto.Response_TAG_IN_USE, "")
	errUnknownVerb = newError(proto.Response_UNKNOWN_VERB, "")
	errNoAccess    = api.WithReason(proto.ReasonDenied,
		&api.Problem{Code: proto.Response_OTHER, Detail: proto.DetailDenied, Status: http.StatusForbidden})
)

func newError(code proto.Response_Err, detail string) error {
	return &api.Problem{Code: code, Detail: detail, Status: http.StatusBadRequest}
}

func missingArg(arg string) error { return newError(proto.Response_MISSING_ARG, arg) }

// checkLength returns an error if a field of a request has more than limit bytes.
func checkLength(field string, length, limit int) error {
	if length <= limit {
		return nil
	}
	return otherError(fmt.Sprintf("%s has %d bytes, and may have at most %d", field, length, limit))
}

func otherError(detail string) error { return newError(proto.Response_OTHER, detail) }
