package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/followers"
	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/internal/text/strictjson"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file lists the watches of a stream in package followers, and receives the reports of their mirrors.

const (
	programHeader = "Doozer-Program" // the sender of a watch, as in "shop[311]@web7"
	mirrorsHeader = "Doozer-Mirrors" // the list of a stream's watches that feed mirrors: see parseMirrors
	streamHeader  = "Doozer-Stream"  // in the response: the token by which reports name the stream
)

// maxClientID is the most bytes of the client's id in mirrorsHeader.
const maxClientID = 40

// unlisted is the entry of mirrorsHeader for a watch that is no follower: see proto.Request.Unlisted.
const unlisted = "-"

// parseMirrors returns the id of the mirror for each of a stream's watches, "" for a plain watch, or unlisted. A header
// such as "x7Qa 1,,-" has the client's id, and an entry for each watch: the number of its mirror, nothing, or unlisted.
func parseMirrors(header string, watches int) ([]string, error) {
	if header == "" {
		return make([]string, watches), nil
	}
	client, list, _ := strings.Cut(header, " ")
	if len(client) > maxClientID || api.CheckMirrorID(client) != nil {
		return nil, badRequest(mirrorsHeader+" has to begin with an id of at most %d printable ASCII characters", maxClientID)
	}
	if entries := strings.Count(list, ",") + 1; entries != watches {
		return nil, badRequest(mirrorsHeader+" has %d entries for %d watches", entries, watches)
	}
	ids := strings.Split(list, ",")
	for i, entry := range ids {
		if ids[i] = strings.TrimSpace(entry); ids[i] == "" || ids[i] == unlisted {
			continue
		}
		number, err := strconv.ParseUint(ids[i], 10, 64)
		if err != nil {
			return nil, badRequest(mirrorsHeader+" has the entry %.40q, which is not a number or %q", entry, unlisted)
		}
		ids[i] = client + "." + strconv.FormatUint(number, 10)
	}
	return ids, nil
}

// addFollowers lists the watches of a stream until the caller calls remove. It returns an entry for each watch, which
// is nil if the watch is unlisted, or the user may not open it. It has to precede the response's headers, since reports
// can follow these at once.
func (rq *request) addFollowers(specs []watchSpec) (entries []*followers.Entry, remove func(), err error) {
	mirrors, err := parseMirrors(rq.r.Header.Get(mirrorsHeader), len(specs))
	if err != nil {
		return nil, nil, err
	}
	registry, f := &rq.limits.Followers, rq.follower()
	entries = make([]*followers.Entry, len(specs))
	for i, spec := range specs {
		if mirrors[i] != unlisted && !isMonitoring(rq.r) && rq.who.User().MaySearch(spec.glob) {
			f.Glob, f.Mirror, entries[i] = spec.glob, mirrors[i], new(followers.Entry)
			registry.Add(entries[i], f, rq.place.Holder)
		}
	}

	var token string
	if rq.r.Header.Get(mirrorsHeader) != "" {
		token = registry.AddStream(rq.cfg.Node.ID(), f.User, entries)
		rq.w.Header().Set(streamHeader, token)
	}
	st := rq.cfg.Store // The stream can outlast the request.
	return entries, func() {
		registry.RemoveStream(token)
		for _, e := range entries {
			e.RemoveAt(st.View().Applied())
		}
	}, nil
}

// addLongPoll lists a request that waits for a change as a plain watch, until the caller removes the entry.
func (rq *request) addLongPoll(g store.Glob) *followers.Entry {
	e, f := new(followers.Entry), rq.follower()
	f.Glob, f.OneFile = g, true
	rq.limits.Followers.Add(e, f, rq.place.Holder)
	return e
}

// follower describes the sender of the request.
func (rq *request) follower() followers.Follower {
	return followers.Follower{
		Program: rq.r.Header.Get(programHeader), Addr: rq.remoteHost(), User: rq.who.Name(), Port: load.HTTP,
	}
}

// addAsk adds the event that asks the mirror of a watch for a report. index is as for addChange.
func (f *frames) addAsk(index int, rev int64) {
	f.borrow()
	if index == noIndex {
		f.buf = fmt.Appendf(f.buf, "event: ask\ndata: {\"rev\":%d}\n\n", rev)
	} else {
		f.buf = fmt.Appendf(f.buf, "watch: %d\nevent: ask\ndata: {\"watch\":%[1]d,\"rev\":%d}\n\n", index, rev)
	}
}

// serveReports passes the reports of mirrors to the node of their stream. Behind a proxy, that can be another one.
func (rq *request) serveReports() error {
	body, err := rq.readBody(store.MaxValue)
	if err != nil {
		return err
	}
	token, reports, err := parseReports(body, rq.who.Name())
	if err != nil {
		return err
	}
	if id := followers.NodeOf(token); id == rq.cfg.Node.ID() {
		rq.limits.Followers.Deliver(reports)
	} else if err := rq.cfg.Node.ForwardReports(rq.ctx, id, reports); err != nil {
		return newError(http.StatusServiceUnavailable, proto.Response_READONLY,
			"the reports have not reached the node of their stream; try again: "+err.Error())
	}
	rq.w.WriteHeader(http.StatusNoContent)
	return nil
}

// maxToken is the most bytes of a stream's token.
const maxToken = 128

// parseReports reads the body of a request to /v1/reports, which a user has sent.
func parseReports(body []byte, user string) (token string, reports []*proto.ForwardedReport, err error) {
	var objects []json.RawMessage
	if err := strictjson.Read(body, map[string]any{"stream": &token, "reports": &objects}); err != nil {
		return "", nil, badRequest("the body is not a list of reports: %v", err)
	}
	if token == "" || len(token) > maxToken {
		return "", nil, badRequest(`"stream" has to be the value of the header %s`, streamHeader)
	}
	if len(objects) == 0 || len(objects) > maxSharedWatches {
		return "", nil, badRequest(`"reports" has to be a list of 1 to %d reports`, maxSharedWatches)
	}

	for i, object := range objects {
		r, hasEnded := new(proto.MirrorReport), false
		f := &proto.ForwardedReport{Stream: token, User: user, Report: r}
		if err := strictjson.Read(object, map[string]any{
			"watch": &f.Watch, "number": &r.Number, "checked": &r.Checked, "rev": &r.Rev,
			"rejection": &r.Rejection, "since_ms": &r.SinceMs, "ended": &hasEnded,
		}); err != nil {
			return "", nil, badRequest("report %d: %v", i, err)
		}
		if hasEnded {
			f.Report = nil
		} else if err := api.CheckReport(r); err != nil {
			return "", nil, badRequest("report %d: %s", i, problemOf(err).Detail)
		}
		reports = append(reports, f)
	}
	return token, reports, nil
}
