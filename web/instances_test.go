package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// expectRegistration sends a registration, and checks the state in its answer.
func expectRegistration(t *testing.T, address, value, state string, headers ...string) registrationAnswer {
	t.Helper()
	got := call(t, "PUT", address, value, headers...)
	assert.Equal(t, http.StatusOK, got.status, got.body)
	var answer registrationAnswer
	assert.Equal(t, nil, json.Unmarshal([]byte(got.body), &answer))
	assert.Equal(t, state, answer.State, got.body)
	return answer
}

func TestRegisterOverHTTP(t *testing.T) {
	w := newServicesWriter(t)
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})
	a := url + "/v1/instances/services/web/a?session=S"

	failing := expectRegistration(t, a+"&check=failing", "h1:1", "unhealthy", checkOutputHeader, "disk%20full")
	assert.Equal(t, []string{"disk full", "/ctl/unhealthy/services/web/a"}, []string{failing.Reason, failing.Watch})
	failing = expectRegistration(t, a+"&check=failing", "h1:1", "unhealthy", checkOutputHeader, "100% full")
	assert.Equal(t, "100% full", failing.Reason)
	passing := expectRegistration(t, a+"&check=passing", "h1:1", "healthy")
	assert.Equal(t, passing, expectRegistration(t, a+"&check=passing", "h1:1", "healthy"))

	keep := fmt.Sprint(a, "&check=passing&keep=1&since=", passing.Rev)
	w.set("/services/web/a", "")
	assert.Equal(t, new(""), expectRegistration(t, keep, "h1:1", "unusable").Value)
	w.set("/services/web/a", "\xff")
	assert.Equal(t, []byte("\xff"), expectRegistration(t, keep, "h1:1", "unusable").Base64)

	w.set(ctl.Sessions+"/T", "1766370000000000000 web[8]@h8")
	other := url + "/v1/instances/services/web/a?"
	assert.Equal(t, "web[7]@h7", expectRegistration(t, other+"dry-run=1", "h2:1", "").Predecessor.Owner)
	expectRegistration(t, other+"session=T", "h2:1", "no-check")
	for request, want := range map[string]string{
		keep + " h1:1":                    `409 "REPLACED"`,
		a + "&take=free h1:1":             `409 "REPLACED"`,
		a + " 0.0.0.0:80":                 `400 "UNUSABLE"`,
		a + "&check=ok h1:1":              "400 passing, warning or failing",
		a + "&keep=1 h1:1":                "400 keep needs since",
		other + "session=U h1:1":          `404 "NOENT"`,
		other + "check=passing h1:1":      "400 name the session",
		url + "/v1/instances/?session=S ": `409 "ISDIR"`,
	} {
		address, value, _ := strings.Cut(request, " ")
		status, text, _ := strings.Cut(want, " ")
		got := call(t, "PUT", address, value)
		assert.T(t, fmt.Sprint(got.status) == status && strings.Contains(got.body, text), request, got.status, got.body)
	}
}

// A warning and metadata show in each list, and a warning ends the wait of a caller.
func TestWarningAndMetadataOverHTTP(t *testing.T) {
	w := newServicesWriter(t)
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})
	a, value := url+"/v1/instances/services/web/a?session=S&check=", `{"host":"h1:1","version":1.10}`
	rev := expectRegistration(t, a+"passing", value, "healthy").Rev
	answer := expectRegistration(t, a+"warning", value, "warning", checkOutputHeader, "disk%2081%25")
	assert.T(t, answer.Listed && answer.Reason == "disk 81%", answer)

	const meta = `"meta":{"version":"1.10"}`
	for route, parts := range map[string][]string{
		fmt.Sprint("/v1/instances?service=web&wait=55&newer=", rev): {`"active":["h1:1"]`, meta, `"warning":true`},

		"/v1/services":      {`"state":"warning"`, `"reason":"disk 81%"`, `"usable":true`, meta},
		"/v1/prometheus-sd": {`"__meta_doozer_warning":"true"`, `"__meta_doozer_meta_version":"1.10"`},
	} {
		got := body(t, get(t, url+route))
		for _, part := range parts {
			assert.T(t, strings.Contains(got, part), route, part, got)
		}
	}
	_, url = start(t, Config{Store: w.Store, Node: told{status: threeMembers()}.node()})
	assert.Equal(t, 1.0, series(scrape(t, url)["doozerd_service_instances"])["web warning"])
}

func TestListInstancesForCallers(t *testing.T) {
	w := newServicesWriter(t)
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})
	list := func(query string) (l callersList) {
		assert.Equal(t, nil, json.Unmarshal([]byte(body(t, get(t, url+"/v1/instances?service=web"+query))), &l))
		return l
	}
	assert.Equal(t, []string{}, list("").Active)

	w.set("/services/web/a", "10.0.0.1:80")
	w.set("/services/web/b", `{"host":"h2:80","priority":1,"tags":["eu"]}`)
	w.set("/services/web/c", "no address")
	first := list("")
	assert.Equal(t, []string{"10.0.0.1:80"}, first.Active)
	assert.Equal(t, []bool{true, false, false},
		[]bool{first.Instances[0].IsActive, first.Instances[1].IsActive, first.Instances[2].IsActive})
	assert.Equal(t, []string{"h2:80"}, list("&tag=EU").Active)
	assert.Equal(t, first.Active, list("&newer=0&wait=55").Active)
	assert.Equal(t, first.Active, list("&newer=999999&wait=55").Active)

	// Neither another service nor a write of the same value ends the wait.
	next := make(chan callersList)
	go func() { next <- list(fmt.Sprint("&wait=55&newer=", first.Rev)) }()
	w.set("/services/db/a", "10.0.0.1:5432")
	w.set("/services/web/a", "10.0.0.1:80")
	w.apply(store.EncodeDel("/services/web/a", store.Clobber))
	assert.Equal(t, []string{"h2:80"}, (<-next).Active)

	assert.Equal(t, http.StatusBadRequest, call(t, "GET", url+"/v1/instances", "").status)
	w.set(ctl.Begun, string(ctl.FormatBegun(ctl.Founding{Root: "old", Cluster: "new", Phase: ctl.PhaseServing})))
	assert.Equal(t, http.StatusServiceUnavailable, call(t, "GET", url+"/v1/instances?service=web", "").status)
}
