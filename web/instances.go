package web

import (
	"net/url"
	"unicode/utf8"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// checkOutputHeader says why the health check of an instance fails or warns, percent-encoded.
const checkOutputHeader = "Doozer-Check-Output"

// registrationAnswer is the state of a registration. A value that the node has kept is in Value, or in Base64 if
// it is not UTF-8.
type registrationAnswer struct {
	*proto.RegistrationState
	Value  *string `json:"value,omitempty"`
	Base64 []byte  `json:"base64,omitempty"`
}

// registerInstance lists or unlists an instance of a service. The body is the registered value.
func (rq *request) registerInstance() error {
	path, q := rq.parseFileOrParameter("session", "check", "since", "take", "keep", "dry-run")
	r := &services.Registration{
		Path: path, Check: proto.CheckResult(q.values.Get("check")), Since: q.number("since"),
		Take: proto.Take(q.values.Get("take")), Keep: q.flag("keep"), DryRun: q.flag("dry-run"),
	}
	if !r.DryRun || q.values.Has("session") {
		r.Session = q.session()
	}
	var err error
	if r.Output, err = url.PathUnescape(rq.r.Header.Get(checkOutputHeader)); err != nil {
		// The text is kept as it is, because a refusal would leave a failing instance listed.
		r.Output = rq.r.Header.Get(checkOutputHeader)
	}
	if countConditions(rq.r.Header) > 0 {
		q.fail("a registration does not take If-Match or If-None-Match: use since or take")
	}
	if q.err != nil {
		return q.err
	}
	if r.Value, err = rq.readBody(store.MaxValue); err != nil {
		return err
	}

	state, err := rq.newInstances().Register(rq.ctx, r)
	if err != nil {
		return err
	}
	answer := registrationAnswer{RegistrationState: state}
	if !utf8.Valid(state.Kept) {
		answer.Base64 = state.Kept
	} else if state.Kept != nil {
		answer.Value = new(string(state.Kept))
	}
	state.Kept = nil
	return rq.send(answer)
}

// newInstances returns the server of a request about instances of services.
func (rq *request) newInstances() *api.Instances {
	in := &api.Instances{Node: rq.cfg.Node, Store: rq.cfg.Store, Holder: connOf(rq.r).holder(), Write: rq.write}
	in.Write.Who, in.Write.Author = rq.who, rq.who.Author(rq.remoteHost())
	return in
}
