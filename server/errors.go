package server

import (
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

func otherError(detail string) error { return newError(proto.Response_OTHER, detail) }
