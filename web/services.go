package web

import (
	"cmp"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// instanceList is the answer of /v1/services.
type instanceList struct {
	Rev int64 `json:"rev"`
	// Counts has the number of instances in each state that occurs, and Services the same for each service.
	Counts    map[services.State]int `json:"counts"`
	Services  []*serviceCounts       `json:"services"`
	Instances []listedInstance       `json:"instances"`
	// Gone lists the instances that have left. It is nil without the URL parameter "gone".
	Gone *proto.GoneList `json:"gone,omitempty"`

	byName map[string]*serviceCounts // the elements of Services
}

// listedInstance is an instance as "doozer services" prints it, and what the sender may do with it.
type listedInstance struct {
	*services.Status
	MayDrain bool `json:"may_drain"`

	IsUsable    bool  `json:"usable,omitempty"`
	IsDrainable bool  `json:"drainable,omitempty"` // a drain can unlist it, or keep it unlisted
	HasNoServer bool  `json:"no_server,omitempty"` // it has only a drain mark
	IsLast      bool  `json:"last,omitempty"`      // its drain needs the parameter force
	MarkRev     int64 `json:"mark_rev,omitempty"`  // the revision of its drain mark
}

// serviceCounts counts the instances of one service.
type serviceCounts struct {
	Service string                 `json:"service"`
	Total   int                    `json:"total"`
	Usable  int                    `json:"usable"`
	Counts  map[services.State]int `json:"counts"`
}

// add appends an instance to the list, and counts it.
func (l *instanceList) add(in listedInstance) {
	service := l.byName[in.Service]
	if service == nil {
		service = &serviceCounts{Service: in.Service, Counts: make(map[services.State]int)}
		l.byName[in.Service], l.Services = service, append(l.Services, service)
	}
	if service.Total++; in.IsUsable {
		service.Usable++
	}
	service.Counts[in.State]++
	l.Counts[in.State]++
	l.Instances = append(l.Instances, in)
}

// maxListedText bounds the characters of a text that can be the whole value of a file. Each valid
// address is shorter.
const maxListedText = 300

// serveServices serves the instances that the sender may read, with their states.
func (rq *request) serveServices() error {
	q := rq.parseQuery("service", "tag", "local", "gone", "gone-filter")
	dir, tag, local := services.DefaultDir, q.values.Get("tag"), q.flag("local")
	wantsGone, goneFilter := q.flag("gone"), q.rowFilter("gone-filter")
	if service := q.values.Get("service"); service != "" {
		dir += "/" + strings.TrimPrefix(strings.TrimSuffix(service, "/"), dir+"/")
	}
	if err := store.CheckPath(dir); err != nil {
		q.fail("service: %v", err)
	}
	if q.err != nil {
		return q.err
	}

	view := func() (visible.View, error) { return rq.viewOfInstances(dir, local) }
	v, err := view()
	if err != nil {
		return err
	}
	bytes := rq.weighServices(v, dir)
	if wantsGone { // The search passes over all deletions in the history.
		bytes += past.LogPeakBytes
	}
	if v, err = rq.turnWithView(v, bytes, view); err != nil {
		return err
	}

	v = rq.endingWithClient(v)
	records := services.ReadRecords(v, dir+"/**")
	rq.setMarkAges(v, records)
	statuses, isLast := records.Statuses(), records.LastInRotation()
	answer := instanceList{
		Rev: v.Applied(), Instances: make([]listedInstance, 0, len(statuses)),
		Counts: make(map[services.State]int), Services: []*serviceCounts{}, byName: make(map[string]*serviceCounts),
	}
	for i := range statuses {
		s := &statuses[i]
		if tag != "" && !s.HasTag(tag) {
			continue
		}
		cutTexts(s)
		s.Owner = ownerOfSession(v, s.Session)
		r := records[s.Path]
		answer.add(listedInstance{
			Status: s, MayDrain: rq.may(rights.Write, s.Path), IsUsable: s.State.IsUsable(),
			IsDrainable: r.CheckDrainable() == nil, HasNoServer: !r.IsRegistered(), IsLast: isLast[s.Path],
			MarkRev: r.DrainMark.Rev,
		})
	}
	if wantsGone {
		answer.Gone = rq.listGone(v, dir, tag, goneFilter)
	}
	return rq.sendFound(v, answer)
}

// cutText shortens a text for a list.
func cutText(text string) string { return services.CutText(text, maxListedText) }

// cutTexts shortens the texts of an instance. The reason of a drain is short enough already.
func cutTexts(s *services.Status) {
	s.Address, s.Failure = cutText(s.Address), cutText(s.Failure)
	if s.DrainMark == nil {
		s.Reason = cutText(s.Reason)
	}
}

// setMarkAges tells the records that were read from v how much of the TTLs in their drain marks has passed.
func (rq *request) setMarkAges(v visible.View, records services.Records) {
	now := rq.cfg.Node.Now()
	lifetimes := v.Lifetimes(now)
	for _, r := range records {
		if r.DrainMark.Exists() {
			ttl := lifetimes.Of(r.DrainMark.Path, r.DrainMark.Rev)
			r.SetMarkAge(ttl.Whole, ttl.Left, now)
		}
	}
}

// viewOfInstances returns the present state as the sender sees it, once the files of the instances below
// dir are durable. Even if local is true, it does not fall back to an older durable state: the page asks
// once for each change that its stream announces, and would miss that change.
func (rq *request) viewOfInstances(dir string, local bool) (visible.View, error) {
	began := time.Now()
	if err := rq.syncUnless(local); err != nil {
		return visible.View{}, err
	}
	all := rq.cfg.Store.View()
	for _, top := range services.RecordDirs() {
		if _, err := rq.durable.AwaitView(rq.ctx, all, top+dir, began); err != nil {
			return visible.View{}, err
		}
	}
	return rq.visible(all), nil
}

// ownerOfSession returns the label of a session, or else its name. It returns "" if there is no
// such session. The name can be any text.
func ownerOfSession(v visible.View, name string) string {
	if name == "" || strings.Contains(name, "/") {
		return ""
	}
	text, rev := v.Get(ctl.Sessions + "/" + name)
	if rev <= 0 {
		return ""
	}
	return cmp.Or(ctl.ParseSession(string(text)).Label, name)
}

// listGone returns the instances that have left dir. An empty tag selects all of them.
func (rq *request) listGone(v visible.View, dir, tag string, filter rowFilter) *proto.GoneList {
	q := past.GoneQuery{Path: dir, Now: rq.cfg.Node.Now()}
	if tag != "" {
		q.Tags = []string{tag}
	}
	if len(filter.words) > 0 {
		q.Keeps = func(g proto.GoneInstance) bool {
			texts := []string{"gone", g.Path, string(g.Cause) + ": " + g.Reason, g.Address, g.Owner}
			return filter.passes(strings.ToLower(strings.Join(texts, "\n")), "")
		}
	}
	return rq.cfg.Past.GoneInstances(v, q)
}
