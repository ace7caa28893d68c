package web

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/ha/doozer/internal/text/strictjson"
	"github.com/ha/doozer/store"
)

// maxSharedWatches limits the watches of one stream, as for a TCP connection. A longer list is
// refused.
const maxSharedWatches = 1024

// serveWatches serves many watches in one stream. The request has all their positions, so any node
// can continue the stream, also behind a proxy.
func (rq *request) serveWatches() error {
	body, err := rq.readBody(store.MaxValue)
	if err != nil {
		return err
	}
	specs, err := parseWatches(body)
	if err != nil {
		return err
	}
	period, err := rq.readBeatPeriod()
	if err != nil {
		return err
	}
	if err := rq.limits.HandOver.Check(); err != nil {
		return err
	}

	entries, unlist, err := rq.addFollowers(specs)
	if err != nil {
		return err
	}

	st := &sharedStream{
		client: rq.balanced(), memory: rq.place.Holder,
		Server: rq.Server, who: rq.who, meter: connOf(rq.r).meter(),
		period: period, wake: make(chan struct{}, 1),
	}
	for i, spec := range specs {
		if spec.isNew {
			spec.after = rq.positionBefore(spec.glob, 0)
		}
		st.watches = append(st.watches, &sharedWatch{stream: st, index: i, spec: spec, sent: spec.after, follower: entries[i]})
		rq.globBytes += spec.glob.Size()
	}
	rq.w.Header().Set(beatHeader, strconv.FormatInt(st.period.Milliseconds(), 10))
	return rq.serveDetached(st.run, unlist)
}

// parseWatches reads a list of watches from JSON.
func parseWatches(body []byte) (specs []watchSpec, err error) {
	var objects []json.RawMessage
	if err := strictjson.Read(body, map[string]any{"watches": &objects}); err != nil {
		return nil, badRequest("the body is not a list of watches: %v", err)
	}
	if objects == nil {
		return nil, badRequest(`the body has no list "watches"`)
	}
	if len(objects) > maxSharedWatches {
		return nil, badRequest("a stream has at most %d watches, not %d", maxSharedWatches, len(objects))
	}

	for i, object := range objects {
		spec, err := parseWatch(object)
		if err != nil {
			return nil, badRequest("watch %d: %s", i, problemOf(err).Detail)
		}
		specs = append(specs, spec)
	}
	return specs, nil
}

func parseWatch(object []byte) (spec watchSpec, err error) {
	var glob, until string // every watch ends when its user's permissions change, so until has no effect
	var after *string
	keys := map[string]any{"glob": &glob, "after": &after, "seen": &spec.seen, "until": &until, "instances": &spec.parsed}
	if err := strictjson.Read(object, keys); err != nil {
		return spec, err
	}
	if spec.seen < 0 {
		return spec, fmt.Errorf("the parameter seen is %d, which is not a revision", spec.seen)
	}
	if spec.isNew = after == nil; !spec.isNew {
		if spec.after, err = parsePosition(*after); err != nil {
			return spec, fmt.Errorf("the parameter after is %.40q, which is neither a revision nor the id of an event", *after)
		}
	}
	spec.glob, err = store.CompileGlob(glob)
	return spec, err
}
