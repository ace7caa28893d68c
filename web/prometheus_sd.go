package web

import (
	"cmp"
	"strings"
	"time"

	"github.com/ha/doozer/internal/services"
)

// targetGroup is an instance of a service, in the form of Prometheus' HTTP service discovery.
type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// servePrometheusSD serves the registered instances of all services, or of one service. It reads
// this node's memory: Prometheus asks again soon, and the list is still useful when the majority of
// the members is gone.
func (rq *request) servePrometheusSD() error {
	q := rq.parseQuery("dir", "service")
	dir, service := cmp.Or(q.values.Get("dir"), services.DefaultDir), q.values.Get("service")
	if _, err := services.Glob(dir); err != nil {
		q.fail("dir: %v", err)
	}
	if q.err != nil {
		return q.err
	}

	all, err := rq.durable.AwaitView(rq.ctx, rq.cfg.Store.View(), dir, time.Now())
	if err != nil {
		return err
	}

	v, groups := rq.searched(all), []targetGroup{}
	files := services.Files(v, dir)
	if service != "" {
		files = services.FilesOf(v, dir, service)
	}

	for f := range files {
		if f.Err == nil {
			groups = append(groups, newTargetGroup(f))
		}
	}
	return rq.sendFound(v, groups)
}

// newTargetGroup returns the target group of an instance. Its label for tags has commas around each
// tag, so that a pattern such as .*,eu,.* finds the tag eu.
func newTargetGroup(f services.File) targetGroup {
	labels := map[string]string{"__meta_doozer_service": f.Service, "__meta_doozer_instance": f.ID}
	if len(f.Instance.Tags) > 0 {
		labels["__meta_doozer_tags"] = "," + strings.Join(f.Instance.Tags, ",") + ","
	}
	return targetGroup{[]string{f.Instance.String()}, labels}
}
