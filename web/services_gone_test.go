package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// The authors of a registrar's changes.
const (
	byServer = "web@10.0.0.1"
	byNode   = ""
)

// registrar writes the changes that servers and nodes make for registrations, at the time now. Its
// methods take names such as web/a. That instance has the session web.a, with the label pid@web.a.
type registrar struct {
	*writer
	now time.Time
}

func newRegistrar(t testing.TB, cfg store.Config) *registrar {
	r := &registrar{newWriter(t, cfg), time.Now().UTC().Truncate(time.Second)}
	r.set(ctl.Format, "1")
	return r
}

func stepToSet(path, value string) store.Step {
	return store.Step{Kind: store.Set, Path: path, Value: []byte(value), Rev: store.Clobber}
}

func stepToDelete(path string) store.Step {
	return store.Step{Kind: store.Del, Path: path, Rev: store.Clobber}
}

func sessionFor(name string) string { return strings.ReplaceAll(name, "/", ".") }

func (r *registrar) commitAs(author string, steps ...store.Step) {
	from := origin.Origin{Time: r.now, Author: author}
	for i := range steps {
		steps[i].Fields = append(from.AppendFields(nil), steps[i].Fields...)
	}
	r.apply(store.EncodeTxn(steps))
}

func (r *registrar) register(name, value string) {
	session := sessionFor(name)
	r.commitAs(byServer, stepToSet(ctl.Sessions+"/"+session, "1 pid@"+session))
	r.commitAs(byServer, stepToSet("/services/"+name, value), stepToSet(ctl.Links+"/services/"+name, session))
}

func (r *registrar) failCheck(name, value string) {
	unlisted := stepToSet(ctl.Unhealthy+"/services/"+name, "it fails")
	unlisted.Fields = origin.AppendNote(nil, services.CheckNote([]byte(value)))
	r.commitAs(byServer, unlisted, stepToSet(ctl.Links+unlisted.Path, sessionFor(name)), stepToDelete("/services/"+name))
}

// endSession ends the session of an instance, and then deletes the session's files as a node does.
func (r *registrar) endSession(name, author string) {
	r.commitAs(author, stepToDelete(ctl.Sessions+"/"+sessionFor(name)))
	r.commitAs(byNode, stepToDelete("/services/"+name), stepToDelete(ctl.Unhealthy+"/services/"+name))
	r.commitAs(byNode, stepToDelete(ctl.Ended+"/"+sessionFor(name)))
}

func (r *registrar) comeAndGo(name, author string) {
	r.register(name, `{"host":"h:1","tags":["eu"]}`)
	r.endSession(name, author)
}

func (r *registrar) addHeartbeats(n int) {
	for i := range n {
		r.commitAs(byNode, stepToSet("/ctl/node/A/applied", fmt.Sprint(i)))
	}
}

func (r *registrar) askGone(t *testing.T, query string) *proto.GoneList {
	now := r.now
	_, url := start(t, Config{Store: r.Store, Node: &apitest.Node{Tree: r.Store, Clock: func() time.Time { return now }}})
	return parseGone(t, body(t, get(t, url+"/v1/services?gone=1"+query)))
}

func parseGone(t *testing.T, text string) *proto.GoneList {
	var answer instanceList
	assert.Equal(t, nil, json.Unmarshal([]byte(text), &answer))
	assert.T(t, answer.Gone != nil, text)
	return answer.Gone
}

func goneLines(list *proto.GoneList) (lines []string) {
	for _, g := range list.Instances {
		lines = append(lines, fmt.Sprintf("%s/%s %s %s %s: %s", g.Service, g.Instance, g.Address, g.Owner, g.Cause, g.Reason))
	}
	return lines
}

func TestGoneSaysWhyInstancesLeft(t *testing.T) {
	r := newRegistrar(t, store.Config{})
	r.comeAndGo("web/yesterday", byNode)
	r.now = r.now.Add(2 * time.Hour)
	left := r.now

	r.comeAndGo("web/crashed", byServer) // Only the last departure counts.
	r.comeAndGo("web/crashed", byNode)
	r.comeAndGo("web/stopped", byServer)
	r.set(ctl.Drained+"/services/web/stopped", "")
	r.comeAndGo("web/back", byNode)
	for _, name := range []string{"web/back", "web/sick", "web/died-sick", "web/deleted", "web/untimed"} {
		r.register(name, "h:2")
	}
	r.failCheck("web/sick", "h:2")
	r.failCheck("web/died-sick", "h:2")
	r.endSession("web/died-sick", byNode)
	r.commitAs("ann", stepToDelete("/services/web/deleted"))
	r.del("/services/web/untimed")
	r.commitAs(byServer, stepToSet("/services/web/ttl", "h:3"), stepToSet(ctl.Links+"/services/web/ttl", "for 1m0s"))
	r.commitAs(byNode, stepToDelete("/services/web/ttl"))
	r.comeAndGo("web2/a", byNode)
	r.now = r.now.Add(23 * time.Hour)

	want := []string{
		"web/ttl h:3  expired: its TTL ended",
		"web/untimed h:2 pid@web.untimed unknown: the history does not say why it left",
		"web/deleted h:2 pid@web.deleted unregistered: its file was deleted by ann",
		"web/died-sick h:2 pid@web.died-sick expired: its session was not renewed; last failed check: it fails",
		"web/stopped h:1 pid@web.stopped unregistered: its session was closed by web@10.0.0.1",
		"web/crashed h:1 pid@web.crashed expired: its session was not renewed",
	}
	list := r.askGone(t, "&service=web")
	assert.Equal(t, want, goneLines(list))
	assert.Equal(t, left, list.Instances[0].Left)
	assert.T(t, !list.ShortHistory && list.Omitted == 0, "the list is complete", list)
	assert.Equal(t, want[4:], goneLines(r.askGone(t, "&service=web&tag=EU")))
}

func TestGoneAdmitsShortHistory(t *testing.T) {
	r := newRegistrar(t, store.Config{History: 50})
	r.register("web/a", "h:1")
	r.register("web/b", "h:2")
	r.commitAs(byServer, stepToDelete(ctl.Sessions+"/web.a"))
	r.now = r.now.Add(48 * time.Hour)
	r.addHeartbeats(200)
	r.commitAs(byNode, stepToDelete("/services/web/a"))
	r.endSession("web/b", byNode)

	list := r.askGone(t, "")
	assert.Equal(t, []string{
		"web/b h:2 pid@web.b expired: its session was not renewed",
		"web/a h:1 web.a unknown: the history does not say why it left",
	}, goneLines(list))
	assert.T(t, list.ShortHistory && list.HistoryBegins.Equal(r.now), "the history has just begun", list)
}

func TestDeploymentsBuryNoServiceThatIsDown(t *testing.T) {
	r := newRegistrar(t, store.Config{})
	r.comeAndGo("db/a", byNode)
	r.register("db/unusable", "0.0.0.0:1")
	for i := range 1005 {
		r.comeAndGo(fmt.Sprint("loop/", i), byServer)
	}
	for i := range 120 {
		r.comeAndGo(fmt.Sprintf("web%d/old", i), byServer)
		r.register(fmt.Sprintf("web%d/new", i), "h:1")
	}

	list := r.askGone(t, "")
	assert.Equal(t, []int{10 + 1 + 100, 995 + 20}, []int{len(list.Instances), list.Omitted})
	for i, want := range map[int]string{0: "loop/1004 true", 10: "db/a true", 11: "web119/old false"} {
		assert.Equal(t, "/services/"+want, fmt.Sprint(list.Instances[i].Path, " ", list.Instances[i].ServiceDown))
	}
	list = r.askGone(t, "&service=loop")
	assert.Equal(t, []int{1000, 5}, []int{len(list.Instances), list.Omitted})
}

func TestGoneFollowsPresentPermissions(t *testing.T) {
	r := newRegistrar(t, store.Config{})
	r.comeAndGo("own/a", byNode)
	r.register("own/secret", "h:1")
	for i := range 20 {
		r.comeAndGo(fmt.Sprint("secret/", i), byNode)
	}
	n := newGuardedNode(t, r.Store)
	n.setRules("read /services/own/a")

	list := parseGone(t, n.ask(userPassword, "GET", "/v1/services?gone=1", "").body)
	assert.Equal(t, []string{"own/a h:1 pid@own.a expired: its session was not renewed"}, goneLines(list))
	assert.T(t, list.Omitted == 0 && list.Instances[0].ServiceDown, "hidden instances leave no trace", list)
	list = parseGone(t, n.ask("ro", "GET", "/v1/services?gone=1", "").body)
	assert.Equal(t, []int{11, 10}, []int{len(list.Instances), list.Omitted})
}

// BenchmarkGone compares the list with and without the instances that are gone, for 10,000 instances
// in 1,000 services and a full history. The history has one deployment that renames all instances,
// and else heartbeats; or it has nothing but such deployments.
func BenchmarkGone(b *testing.B) {
	const instances, history = 10_000, 360_000
	nameOf := func(i int) string { return fmt.Sprintf("s%d/i%d", i%instances/10, i) }
	for _, deployments := range []int{1, 5} {
		r := newRegistrar(b, store.Config{History: history})
		r.addHeartbeats(history)
		for i := range (deployments + 1) * instances {
			r.register(nameOf(i), fmt.Sprintf(`{"host":"10.0.%d.%d","port":80,"tags":["eu"]}`, i/256, i%256))
			if i >= instances {
				r.endSession(nameOf(i-instances), byServer)
			}
		}
		s, err := New(Config{Store: r.Store, Node: lone{r.writer}})
		if err != nil {
			b.Fatal(err)
		}

		for _, route := range [][2]string{
			{"list", "/v1/services"}, {"gone", "/v1/services?gone=1"},
			{"gone-by-tag", "/v1/services?gone=1&tag=eu"}, {"scrape", "/metrics"},
		} {
			b.Run(fmt.Sprintf("deployments=%d/%s", deployments, route[0]), func(b *testing.B) {
				benchmarkRoute(b, s, route[1])
			})
		}
	}
}

func benchmarkRoute(b *testing.B, s http.Handler, address string) {
	b.ReportAllocs()
	for b.Loop() {
		got := httptest.NewRecorder()
		s.ServeHTTP(got, httptest.NewRequest("GET", "http://localhost"+address, nil))
		if got.Code != http.StatusOK {
			b.Fatal(got.Code, got.Body)
		}
		b.ReportMetric(float64(got.Body.Len()), "answer-bytes")
	}
}
