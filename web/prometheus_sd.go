package web

import (
	"cmp"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/store"
)

// targetGroup is an instance of a service, in the form of Prometheus' HTTP service discovery.
type targetGroup struct {
	Targets [1]string         `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// The labels of a targetGroup. No other label begins with metaLabel, so metadata cannot replace one.
const (
	instanceLabel = "__meta_doozer_instance"
	serviceLabel  = "__meta_doozer_service"
	tagsLabel     = "__meta_doozer_tags"
	warningLabel  = "__meta_doozer_warning"
	metaLabel     = "__meta_doozer_meta_"
)

// servePrometheusSD serves the registered instances of all services, or of one service. It reads
// this node's memory: Prometheus asks again soon, and the list is still useful when the majority of
// the members is gone.
func (rq *request) servePrometheusSD() error {
	q := rq.parseQuery("dir", "service")
	dir, service := cmp.Or(q.values.Get("dir"), services.DefaultDir), q.values.Get("service")
	if service = strings.TrimSuffix(service, "/"); strings.HasPrefix(service, "/") {
		dir, service = path.Dir(service), path.Base(service)
	}
	if _, err := services.Glob(dir); err != nil {
		q.fail("dir: %v", err)
	}
	if q.err != nil {
		return q.err
	}

	view := func() (visible.View, error) {
		all, err := rq.durable.AwaitView(rq.ctx, rq.cfg.Store.View(), dir, time.Now())
		if err != nil {
			return visible.View{}, err
		}
		if begun, _ := all.Get(ctl.Begun); services.IsRelisting(begun) { // after an error, Prometheus keeps its targets
			err = otherError(http.StatusServiceUnavailable, services.ErrRelisting.Error())
		}
		return rq.visible(all), err
	}
	v, err := view()
	if err == nil {
		v, err = rq.turnWithView(v, rq.weighGlobs(v, ofTargets, dir+"/"+cmp.Or(service, "*")+"/*"), view)
	}
	if err != nil {
		return err
	}

	v = rq.endingWithClient(v)
	files := services.Files(v, dir)
	if service != "" {
		files = services.FilesOf(v, dir, service)
	}
	return rq.sendFound(v, encodePieces(lazyList[targetGroup](func(yield func(*targetGroup) bool) {
		for f := range files {
			file, _ := v.File(dir + "/" + f.Service + "/" + f.ID)
			if f.Err == nil && !yield(newTargetGroup(f, &file)) {
				return
			}
		}
	})))
}

// newTargetGroup returns the target group of an instance. Its label for tags has commas around each
// tag, so that a pattern such as .*,eu,.* finds the tag eu.
func newTargetGroup(f services.File, file *store.File) *targetGroup {
	labels := map[string]string{instanceLabel: f.ID, serviceLabel: f.Service}
	if len(f.Instance.Tags) > 0 {
		labels[tagsLabel] = "," + strings.Join(f.Instance.Tags, ",") + ","
	}
	if services.HasWarning(file.Fields) {
		labels[warningLabel] = "true"
	}

	// If several keys get the same name, the one that is spelled like the name wins, or else the first one.
	meta, _ := services.ParseMeta(file.Value) // a target stays without its metadata
	for _, key := range slices.Sorted(maps.Keys(meta)) {
		name := strings.Map(toLabelRune, key)
		if _, isTaken := labels[metaLabel+name]; !isTaken || name == key {
			labels[metaLabel+name] = meta[key]
		}
	}
	return &targetGroup{[1]string{f.Instance.String()}, labels}
}

// toLabelRune replaces a character that some versions of Prometheus refuse in the name of a label.
func toLabelRune(c rune) rune {
	if 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' {
		return c
	}
	return '_'
}
