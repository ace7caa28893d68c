package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/proto"
)

// reasonsOf returns the reasons of some drains, with a space between them.
func reasonsOf(all []proto.Drain) string {
	var reasons []string
	for _, d := range all {
		reasons = append(reasons, d.Reason)
	}
	return strings.Join(reasons, " ")
}

// expectDrainChange sends a request to /v1/drains, and checks the reasons of the ended and the kept drains.
func expectDrainChange(t *testing.T, method, address, reason, ended, kept string) string {
	t.Helper()
	got := call(t, method, address, "", reasonHeader, reason)
	assert.Equal(t, http.StatusOK, got.status, got.body)
	var answer drainAnswer
	assert.Equal(t, nil, json.Unmarshal([]byte(got.body), &answer))
	assert.Equal(t, []string{ended, kept}, []string{reasonsOf(answer.Ended), reasonsOf(answer.Kept)}, method, address)
	return got.body
}

func TestDrainsOverHTTP(t *testing.T) {
	w := newServicesWriter(t)
	w.registerChecked("/services/web/a", "h1:1")
	w.registerChecked("/services/web/b", "h2:1")
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})
	a := url + "/v1/drains/services/web/a"
	read := func() *services.Record { return services.ReadRecord(w.View(), "/services/web/a") }
	before := read().Listed.Rev

	expectDrainChange(t, "POST", a+"?host=H1&ttl=1h", "kernel", "", "")
	assert.T(t, read().Listed.Rev > before, "the server was not woken")
	assert.Equal(t, "for 1h0m0s", read().DrainMark.Link)
	expectDrainChange(t, "POST", a, "cache", "", "kernel")
	assert.Equal(t, "", read().DrainMark.Link)
	expectDrainChange(t, "POST", a, "disk", "cache", "kernel")
	expectDrainChange(t, "DELETE", a+"?host=h2", "", "", "disk kernel")

	var list instanceList
	assert.Equal(t, nil, json.Unmarshal([]byte(body(t, get(t, url+"/v1/services"))), &list))
	drains := list.Instances[0].DrainMark.Drains
	assert.Equal(t, []string{"disk", "cache", "h1", "127.0.0.1"},
		[]string{list.Instances[0].Reason, drains[0].Earlier[0].Reason, drains[1].Host, drains[1].By})

	expectDrainChange(t, "DELETE", a, "", "disk", "kernel")
	ttl, _ := ctl.ParseLifetime(read().DrainMark.Link)
	assert.T(t, ttl > 50*time.Minute && ttl <= time.Hour, ttl)
	expectDrainChange(t, "DELETE", a+"?keep-hosts=1", "", "", "kernel")
	refused := call(t, "DELETE", a, "")
	assert.T(t, refused.status == 409 && strings.Contains(refused.body, "host=h1 ends that drain"), refused.body)
	expectDrainChange(t, "DELETE", a+"?host=h1", "", "kernel", "")
	expectDrainChange(t, "DELETE", a, "", "", "")
	assert.Equal(t, services.Healthy, read().Status().State) // so the file has kept its note
}

func TestRefusedDrains(t *testing.T) {
	w := newServicesWriter(t)
	w.registerChecked("/services/web/a", "h1:1")
	w.registerChecked("/services/web/S-1", "no:address")
	w.set("/services/db/static", "h1:2")
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})
	before := w.View().Applied()
	for request, want := range map[string]string{
		"POST services/web/a":             "a is the last instance",
		"POST services/web/a?new=1":       "a is the last instance",
		"POST services/web/typo?force=1":  "new=1 drains",
		"POST ?host=h9":                   "no instance that you can see",
		"POST ":                           "name the path of an instance",
		"POST services/web/a?paths=/a":    "without a path",
		"POST services/web/typo":          "no server is registered",
		"POST services/web/S-1?force=1":   "contender",
		"POST services/db/static?force=1": "plain file",
		"POST services/web?force=1":       "ISDIR",
		"POST ctl/name":                   "name the path of an instance",
		"POST services/web/a?host=h1:1":   "without a port",
		"POST services/web/a?ttl=1ms":     "at least 1s",
		"DELETE services/web/a?host=":     "is empty",
	} {
		method, address, _ := strings.Cut(request, " ")
		got := call(t, method, url+"/v1/drains/"+address, "")
		assert.T(t, got.status/100 == 4 && strings.Contains(got.body, want), request, got.body)
	}
	assert.Equal(t, before, w.View().Applied())
	expectDrainChange(t, "POST", url+"/v1/drains/services/web/a?force=1", "", "", "")
	expectDrainChange(t, "POST", url+"/v1/drains/services/web/later?new=1", "", "", "")
}

func TestDrainSeveralOverHTTP(t *testing.T) {
	w := newServicesWriter(t)
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})
	register := func(name, value, state string) {
		t.Helper()
		expectRegistration(t, url+"/v1/instances/services/web/"+name+"?session=S", value, state)
	}
	change := func(method, query string) (result proto.DrainResult) {
		t.Helper()
		got := call(t, method, url+"/v1/drains/?"+query, "")
		assert.Equal(t, http.StatusOK, got.status, got.body)
		assert.Equal(t, nil, json.Unmarshal([]byte(got.body), &result))
		return result
	}
	expectListed := func(want int) {
		t.Helper()
		listed, _ := w.View().Stat("/services/web")
		assert.Equal(t, want, listed)
	}
	register("a", "h1:1", "no-check")
	register("b", "h1:2", "no-check")
	register("c", "h2:1", "no-check")

	assert.Equal(t, 2, len(change("POST", "host=h1").Instances))
	register("d", "h1:3", "drained")
	expectListed(1)
	assert.Equal(t, [][]string{{"/services/web/c"}}, change("POST", "host=h2&dry-run=1").Last)
	assert.Equal(t, 3, len(change("DELETE", "host=h1").Instances))
	expectListed(4)
	change("POST", "paths=/services/web/a+/services/web/c")
	expectListed(2)
}

func TestDrainsFollowPermissions(t *testing.T) {
	w := newServicesWriter(t)
	for _, instance := range []string{"a", "b", "hidden"} {
		w.registerChecked("/services/web/"+instance, "h:1")
	}
	n := newGuardedNode(t, w.Store)
	n.setRules("write /services/web/a\nread /services/web/b")
	const dir = "/v1/drains/services/web/"
	assert.Equal(t, http.StatusForbidden, n.ask(userPassword, "POST", dir+"b", "").status)
	assert.Equal(t, http.StatusForbidden, n.ask(userPassword, "DELETE", dir+"hidden", "").status)
	assert.Equal(t, http.StatusUnauthorized, n.ask("ro", "POST", dir+"a", "").status)
	assert.Equal(t, http.StatusOK, n.ask(userPassword, "POST", dir+"a?ttl=1h", "").status)
	assert.Equal(t, http.StatusOK, n.ask(userPassword, "DELETE", dir+"a", "").status)
	assert.Equal(t, http.StatusOK, n.ask("rw", "POST", dir+"b", "").status)
	assert.Equal(t, http.StatusConflict, n.ask(userPassword, "POST", dir+"a", "").status)
}

// A second undrain by name would end the drain of the host.
func TestRepeatedUndrainEndsOneDrain(t *testing.T) {
	n, url, newID := startWithIDs(t)
	a := url + "/v1/drains/services/web/a?"
	expectDrainChange(t, "POST", a+"new=1&host=h1", "kernel", "", "")
	expectDrainChange(t, "POST", a, "cache", "", "kernel")
	address := a + newID()
	first := expectDrainChange(t, "DELETE", address, "", "cache", "kernel")
	assert.Equal(t, first, expectDrainChange(t, "DELETE", address, "", "cache", "kernel"))
	assert.Equal(t, "kernel", reasonsOf(services.ReadRecord(n.View(), "/services/web/a").Drains().Public()))
}

// A request with the revision of the mark changes only the drains that its sender has seen.
func TestDrainsWithConditions(t *testing.T) {
	w := newServicesWriter(t)
	w.registerChecked("/services/web/a", "h1:1")
	w.registerChecked("/services/web/b", "h2:1")
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})
	a := url + "/v1/drains/services/web/a"
	markRev := func() string {
		var list instanceList
		assert.Equal(t, nil, json.Unmarshal([]byte(body(t, get(t, url+"/v1/services"))), &list))
		return etagOf(list.Instances[0].MarkRev)
	}

	assert.Equal(t, http.StatusPreconditionFailed, call(t, "DELETE", a, "", "If-Match", "*").status)
	assert.Equal(t, http.StatusOK, call(t, "POST", a+"?host=h1", "", "If-None-Match", "*").status)
	seen := markRev()
	expectDrainChange(t, "POST", a, "cache", "", "")
	before := w.View().Applied()
	assert.Equal(t, http.StatusPreconditionFailed, call(t, "POST", a, "", "If-None-Match", "*").status)
	assert.Equal(t, http.StatusPreconditionFailed, call(t, "POST", a, "", "If-Match", seen).status)
	assert.Equal(t, http.StatusPreconditionFailed, call(t, "DELETE", a+"?host=h1", "", "If-Match", seen).status)
	assert.Equal(t, before, w.View().Applied())
	assert.Equal(t, http.StatusOK, call(t, "DELETE", a+"?host=h1", "", "If-Match", markRev()).status)
	assert.Equal(t, "cache", reasonsOf(services.ReadRecord(w.View(), "/services/web/a").Drains().Public()))
}

// The list calls an instance the last one exactly if its drain needs force.
func TestLastInstanceNeedsForce(t *testing.T) {
	const kinds = 4
	for combination := range kinds * kinds * kinds {
		w := newServicesWriter(t)
		w.registerChecked("/services/other/a", "h:1")
		for i, kind := range []int{combination % kinds, combination / kinds % kinds, combination / kinds / kinds} {
			file := fmt.Sprint("/services/web/", i)
			w.registerChecked([kinds]string{file, file, file, ctl.Unhealthy + file}[kind], [kinds]string{"h:1", "no address", "h:1"}[kind])
			if kind == 2 {
				w.set(ctl.Drained+file, "its server has not reacted")
			}
		}
		_, url := start(t, Config{Store: w.Store, Node: cutOffWrites{lone{w}}})
		var list instanceList
		assert.Equal(t, nil, json.Unmarshal([]byte(body(t, get(t, url+"/v1/services"))), &list))
		for _, in := range list.Instances {
			got := call(t, "POST", url+"/v1/drains"+in.Path, "")
			assert.Equal(t, in.IsLast, strings.Contains(got.body, "the last instance"), combination, in.Path, got.body)
		}
	}
}

// cutOffWrites is a node that serves reads, and refuses all writes.
type cutOffWrites struct{ lone }

func (cutOffWrites) Propose(ps []api.Proposal) { apitest.Fail(ps, api.ErrReadonly) }
