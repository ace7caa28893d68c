package past

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// gonePeriod is how long an instance stays in the list of those that are gone. The alert
// DoozerServiceDown remembers a service equally long.
const gonePeriod = 24 * time.Hour

// These constants limit the list of service instances that are gone. A deployment that gives each
// instance a new name leaves thousands of them a day, which must not crowd out the instances of a
// service that is down.
const (
	maxGoneOfDown     = 1000 // reported instances of all services that are down, or of the queried service
	maxGoneOfRunning  = 100  // reported instances of all running services, except for the queried service
	maxGonePerService = 10   // reported instances per service, except for the queried service
	maxGoneText       = 300  // characters of an address, an owner or a failed check
)

// GoneQuery selects instances that are gone.
type GoneQuery struct {
	proto.GoneFilter
	Path string    // Path names an instance, a service, or a directory of services.
	Now  time.Time // Now is the cluster's time.

	// Keeps selects instances before the limits apply, unless it is nil. It cannot use the field ServiceDown.
	Keeps func(proto.GoneInstance) bool
}

// departure is the deletion of the last file of the instance at path.
type departure struct {
	path   string
	file   string // the deleted file: path itself, or its counterpart in ctl.Unhealthy
	rev    int64
	fields []byte
}

// goneService has the departures from the directory of one service, the latest first.
type goneService struct {
	dir        string
	departures []departure
}

// GoneInstances lists the instances that have left within the last day, and are not registered in a
// view. It reads only the history, and never waits for the journal. The result is void if v.GaveUp().
func (r *Reader) GoneInstances(v visible.View, q GoneQuery) *proto.GoneList {
	begins := HistoryBegins(r.store.View())
	list := &proto.GoneList{
		Instances:     []proto.GoneInstance{},
		HistoryBegins: begins,
		ShortHistory:  begins.IsZero() || q.Now.Sub(begins) < gonePeriod,
	}

	var down, running []*goneService
	total := 0
	for _, service := range findDepartures(v, q) {
		total += len(service.departures)
		if hasUsableInstance(v, service.dir) {
			running = append(running, service)
		} else {
			down = append(down, service)
		}
	}

	ofDown, ofRunning := shareRows(down, q.Path, maxGoneOfDown), shareRows(running, q.Path, maxGoneOfRunning)
	bytes := 0
	for i, d := range slices.Concat(ofDown, ofRunning) {
		gone := d.describeInstance(v)
		gone.ServiceDown = i < len(ofDown)
		bytes += goneBytes(&gone)
		if bytes > LogBytes {
			break
		}
		list.Instances = append(list.Instances, gone)
	}
	list.Omitted = total - len(list.Instances)
	return list
}

// goneBytes returns an upper bound for the size of g in JSON, where a byte can take six.
func goneBytes(g *proto.GoneInstance) int {
	return 320 + 6*(2*len(g.Path)+len(g.Address)+len(g.Owner)+len(g.Reason)+len(g.Signal)+len(g.FailedCheck))
}

// instancePathOf returns the path of the instance that a file belongs to. It removes the prefix
// ctl.Unhealthy, under which unhealthy and drained instances have their files.
func instancePathOf(file string) string {
	if strings.HasPrefix(file, ctl.Unhealthy+"/") {
		return file[len(ctl.Unhealthy):]
	}
	return file
}

// findDepartures returns the last departure of each instance that a query selects. The service with
// the latest departure comes first.
func findDepartures(v visible.View, q GoneQuery) (found []*goneService) {
	below, since := strings.TrimSuffix(q.Path, "/")+"/", q.Now.Add(-gonePeriod).UnixNano()
	isWanted := func(file string) bool {
		instance := instancePathOf(file)
		return (instance == q.Path || strings.HasPrefix(instance, below)) && !ctl.Contains(instance)
	}

	seen, byDir := make(map[string]bool), make(map[string]*goneService)
	for ev := range v.Deletions(isWanted) {
		if left := origin.TimeOf(ev.Fields); left != 0 && left < since {
			break
		}
		d := departure{instancePathOf(ev.Path), ev.Path, ev.Seqn, ev.Fields}
		if seen[d.path] {
			continue
		}
		seen[d.path] = true
		if isRegistered(v, d.path) || !d.hadTags(v, q.Tags) || q.Keeps != nil && !q.Keeps(d.describeInstance(v)) {
			continue
		}

		dir := path.Dir(d.path)
		service := byDir[dir]
		if service == nil {
			service = &goneService{dir: dir}
			byDir[dir], found = service, append(found, service)
		}
		service.departures = append(service.departures, d)
	}
	return found
}

// isRegistered reports whether a service instance has a file in v, either at its own path or in
// ctl.Unhealthy. That is cheaper than reading a whole services.Record.
func isRegistered(v visible.View, instance string) bool {
	_, isListed := v.File(instance)
	_, isUnlisted := v.File(ctl.Unhealthy + instance)
	return isListed || isUnlisted
}

func hasUsableInstance(v visible.View, dir string) bool {
	names, err := v.EntriesAfter(dir, "")
	if err != nil { // A directory disappears with its last file.
		return false
	}
	for name := range names {
		if services.ReadRecord(v, path.Join(dir, name)).Status().State.IsUsable() {
			return true
		}
	}
	return false
}

// shareRows divides a number of rows equally among services, and returns the latest departures that
// fit. If there are more services than rows, the first services get one row each. The service in
// namedDir has its own, larger limit.
func shareRows(all []*goneService, namedDir string, rows int) (chosen []departure) {
	for i, service := range all {
		share := 0
		switch {
		case service.dir == namedDir && namedDir != services.DefaultDir:
			share = maxGoneOfDown
		case i < rows:
			share = min(max(rows/len(all), 1), maxGonePerService)
		}
		chosen = append(chosen, service.departures[:min(share, len(service.departures))]...)
	}
	return chosen
}

// stateBefore returns the tree just before the departure. The departure is in the history of v, so
// that state is, too.
func (d departure) stateBefore(v visible.View) visible.View {
	before, _ := v.Before(d.rev)
	return before
}

func (d departure) hadTags(v visible.View, tags []string) bool {
	if len(tags) == 0 {
		return true
	}
	status := services.ReadRecord(d.stateBefore(v), d.path).Status()
	return !slices.ContainsFunc(tags, func(tag string) bool { return !status.HasTag(tag) })
}

// describeInstance returns the instance as it was before the departure, and why it left.
func (d departure) describeInstance(v visible.View) proto.GoneInstance {
	before := d.stateBefore(v)
	record := services.ReadRecord(before, d.path)
	status, deleted := record.Status(), origin.Of(d.fields)
	owner, ended := findSessionEnd(before, status.Session)
	link, _ := before.File(ctl.Links + d.file)
	ending := services.ParseEnding(origin.Note(link.Fields))

	gone := proto.GoneInstance{
		Path: d.path, Service: status.Service, Instance: status.Instance, Rev: d.rev, Left: deleted.Time,
		Address: fmt.Sprintf("%.*s", maxGoneText, status.Address),
		Owner:   fmt.Sprintf("%.*s", maxGoneText, owner),
		Crashed: ending.Crashed, ExitStatus: ending.ExitStatus, Signal: fmt.Sprintf("%.20s", ending.Signal),
		FailedCheck: fmt.Sprintf("%.*s", maxGoneText, cmp.Or(ending.FailedCheck, status.Failure)),
	}
	gone.Cause, gone.Reason = explainDeparture(deleted, ended, record.Listed.HasTTL())
	gone.Reason = explainEnding(&gone)
	return gone
}

// explainEnding returns g.Reason with how the server has ended, and its last failed check.
func explainEnding(g *proto.GoneInstance) string {
	reason := g.Reason
	switch {
	case g.Crashed && g.ExitStatus != nil:
		reason = fmt.Sprint("its server crashed with exit status ", *g.ExitStatus)
	case g.Crashed:
		reason = "its server crashed with " + g.Signal
	case g.ExitStatus != nil:
		reason += fmt.Sprint(" after exit status ", *g.ExitStatus)
	case g.Signal != "":
		reason += " after " + g.Signal
	}
	if g.FailedCheck != "" {
		reason += "; last failed check: " + g.FailedCheck
	}
	return reason
}

// OwnerOfEnded returns the label of a session that has ended, or its name if the history lacks the label.
// cleanedAt is a revision at which the nodes have changed one of the session's files after its end.
func OwnerOfEnded(v visible.View, session string, cleanedAt int64) string {
	before, ok := v.Before(cleanedAt)
	if !ok {
		return session
	}
	owner, _ := findSessionEnd(before, session)
	return owner
}

// findSessionEnd returns the label of a session, or else its name, and the origin of the session's
// end. The origin is zero if the session still lives in v, or if its end is before the history.
func findSessionEnd(v visible.View, name string) (owner string, ended origin.Origin) {
	file := ctl.Sessions + "/" + name
	// The name comes from a file in ctl.Links, which can hold any text.
	if store.CheckPath(file) != nil || !store.IsSession(file) {
		return "", ended
	}

	// The revision that ends a session also creates a file in ctl.Ended, which outlasts the session's
	// files.
	_, endRev := v.Get(ctl.Ended + "/" + name)
	if alive, ok := v.Before(endRev); ok {
		glob, _ := store.CompileGlob(file) // The zero Glob matches nothing.
		last := v.Log(glob, store.Glob{}, endRev+1, 1, 1).Events
		if len(last) > 0 && last[0].Del {
			ended = origin.Of(last[0].Fields)
		}
		v = alive
	}
	text, _ := v.Get(file)
	return cmp.Or(ctl.ParseSession(string(text)).Label, name), ended
}

// explainDeparture derives the cause from the origins of the file's deletion and of the session's
// end. A client's change has an author, and a node's change has only a time. The nodes delete the
// files of closed and of expired sessions alike, so only the session's end tells these apart.
func explainDeparture(deleted, ended origin.Origin, hadTTL bool) (cause proto.GoneCause, reason string) {
	switch {
	case ended.Author != "":
		return proto.GoneUnregistered, "its session was closed by " + ended.Author
	case !ended.Time.IsZero():
		return proto.GoneExpired, "its session was not renewed"
	case deleted.Author != "":
		return proto.GoneUnregistered, "its file was deleted by " + deleted.Author
	case hadTTL && !deleted.Time.IsZero():
		return proto.GoneExpired, "its TTL ended"
	}
	return proto.GoneUnknown, "the history does not say why it left"
}
