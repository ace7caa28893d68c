package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/store"
)

// registerChecked writes the files of a healthy registration in the session S.
func (w *writer) registerChecked(path, value string) {
	w.t.Helper()
	w.apply(store.EncodeStep(&store.Step{
		Kind: store.Set, Path: path, Value: []byte(value), Rev: store.Clobber,
		Fields: origin.AppendNote(nil, services.CheckNote(nil)),
	}))
	w.set(ctl.Links+path, "S")
}

// newServicesWriter returns a store in which the session S can register.
func newServicesWriter(t testing.TB) *writer {
	w := newWriter(t, store.Config{})
	w.set(ctl.Format, "1")
	w.set(ctl.Sessions+"/S", "1766370000000000000 web[7]@h7")
	return w
}

func TestListServices(t *testing.T) {
	w := newServicesWriter(t)
	_, url := start(t, Config{Store: w.Store})
	list := func(query string) string {
		_, instances, _ := strings.Cut(body(t, get(t, url+"/v1/services"+query)), `"instances":`)
		return strings.TrimSuffix(instances, "}\n")
	}
	assert.Equal(t, "[]", list(""))

	w.registerChecked("/services/web/a", `{"host":"10.0.0.1:80","weight":2,"tags":["eu"]}`)
	w.set("/services/web/b", `{"host":"h:80","priority":1}`)
	w.set("/services/db/1", ":80")
	w.set("/ctl/drained/services/db/2", "new disk")
	const (
		a = `{"path":"/services/web/a","service":"web","instance":"a","address":"10.0.0.1:80","state":"healthy",` +
			`"listed":true,"session":"S","owner":"web[7]@h7","tags":["eu"],"priority":0,"weight":2,"may_drain":true,` +
			`"usable":true,"drainable":true}`
		b = `{"path":"/services/web/b","service":"web","instance":"b","address":"h:80","state":"no-check",` +
			`"listed":true,"priority":1,"weight":1,"standby":true,"may_drain":true,"usable":true}`
		db = `{"path":"/services/db/1","service":"db","instance":"1","address":":80","state":"unusable",` +
			`"listed":true,"reason":"it has no host","may_drain":true,"last":true},` +
			`{"path":"/services/db/2","service":"db","instance":"2","state":"drained",` +
			`"listed":false,"reason":"new disk","mark":{"drains":[{"reason":"new disk"}]},"may_drain":true,` +
			`"drainable":true,"no_server":true,"mark_rev":7}`
	)
	for query, want := range map[string]string{
		"": db + "," + a + "," + b, "?service=web&local=1": a + "," + b, "?tag=EU": a, "?service=db&tag=eu": "",
		"?service=/services/web": a + "," + b,
	} {
		assert.Equal(t, "["+want+"]", list(query), query)
	}
	const counts = `"counts":{"drained":1,"healthy":1,"no-check":1,"unusable":1},"services":[` +
		`{"service":"db","total":2,"usable":0,"counts":{"drained":1,"unusable":1}},` +
		`{"service":"web","total":2,"usable":2,"counts":{"healthy":1,"no-check":1}}],`
	assert.T(t, strings.Contains(body(t, get(t, url+"/v1/services")), counts))
	for _, query := range []string{"?service=*", "?service=/web", "?name=web"} {
		assert.Equal(t, http.StatusBadRequest, get(t, url+"/v1/services"+query).StatusCode, query)
	}
}

func TestServicesFollowPermissions(t *testing.T) {
	w := newServicesWriter(t)
	for _, service := range []string{"own", "other", "secret"} {
		w.registerChecked("/services/"+service+"/a", "h:1")
		w.set("/ctl/unhealthy/services/"+service+"/b", "it fails")
		w.set("/ctl/drained/services/"+service+"/c", "")
	}
	n := newGuardedNode(t, w.Store)
	n.setRules("read /**\nwrite /services/own/**\nnone /services/secret/**")

	for password, want := range map[string]string{
		userPassword: "other/a web[7]@h7 false,other/b  false,other/c  false," +
			"own/a web[7]@h7 true,own/b  true,own/c  true,",
		"ro": "other/a web[7]@h7 false,other/b  false,other/c  false,own/a web[7]@h7 false,",
	} {
		var answer instanceList
		assert.Equal(t, nil, json.Unmarshal([]byte(n.ask(password, "GET", "/v1/services", "").body), &answer))
		got := ""
		for _, in := range answer.Instances {
			got += fmt.Sprintf("%s/%s %s %t,", in.Service, in.Instance, in.Owner, in.MayDrain)
		}
		assert.T(t, strings.HasPrefix(got, want), got)
		assert.Equal(t, password == "ro", strings.Contains(got, "secret"), got)
	}
	assert.Equal(t, http.StatusForbidden, n.ask(userPassword, "GET", "/metrics", "").status)
}

func TestServiceMetrics(t *testing.T) {
	w := newServicesWriter(t)
	w.registerChecked("/services/web/a", "h:1")
	w.registerChecked("/services/web/b", "h:2")
	w.registerChecked("/services/web/c", "0.0.0.0:80")
	w.set("/ctl/unhealthy/services/web/d", "it fails")
	w.set("/ctl/drained/services/web/e", "")
	_, url := start(t, Config{Store: w.Store, Node: told{status: threeMembers()}.node()})
	assert.Equal(t, map[string]float64{
		"web healthy": 2, "web no-check": 0, "web unusable": 1, "web unhealthy": 1, "web draining": 0, "web drained": 1,
		"web warning": 0,
	}, series(scrape(t, url)["doozerd_service_instances"]))

	long := strings.Repeat("a", 100)
	w.set("/services/"+long+"1/a", "h:1")
	w.set("/services/"+long+"2/a", "h:1")
	for i := range maxCountedServices {
		w.set(fmt.Sprintf("/services/x%04d/a", i), "h:1")
	}
	got := scrape(t, url)
	counts := series(got["doozerd_service_instances"])
	assert.Equal(t, maxCountedServices*len(services.States()), len(counts))
	assert.Equal(t, []float64{2, 2}, []float64{counts[long+" unusable"], counts["web healthy"]})
	assert.Equal(t, map[string]float64{"": 2}, series(got["doozerd_services_omitted"]))
}

func TestServiceLabelsNameNoInstance(t *testing.T) {
	w := newServicesWriter(t)
	for i := range maxCountedServices + 1 {
		w.set(fmt.Sprintf("/services/web/id%d/addr", i), "h:1")
	}
	w.set("/services/web/10.0.0.1/80", "h:1")
	w.set("/services/10.0.0.2:80", "h:1")
	_, url := start(t, Config{Store: w.Store, Node: told{status: threeMembers()}.node()})
	got := scrape(t, url)
	counts := series(got["doozerd_service_instances"])
	assert.Equal(t, len(services.States()), len(counts))
	assert.Equal(t, 1.0, counts["/services unusable"])
	assert.Equal(t, map[string]float64{"": 0}, series(got["doozerd_services_omitted"]))
}

func TestListCutsLongValues(t *testing.T) {
	w := newServicesWriter(t)
	long, host := strings.Repeat("é", 5000), strings.Repeat("host.", 40)+"com:80"
	w.set("/services/web/a", long)
	w.set("/ctl/unhealthy/services/web/b", long)
	w.set("/services/web/c", host)
	w.set("/ctl/drained/services/web/d", long)
	_, url := start(t, Config{Store: w.Store})
	var answer instanceList
	assert.Equal(t, nil, json.Unmarshal([]byte(body(t, get(t, url+"/v1/services"))), &answer))
	a, b, c := answer.Instances[0], answer.Instances[1], answer.Instances[2]
	cut := strings.Repeat("é", maxListedText-1) + "…"
	assert.Equal(t, strings.Repeat("é", origin.MaxReason-1)+"…", answer.Instances[3].DrainMark.Drains[0].Reason)
	assert.Equal(t, []string{cut, cut, cut, host}, []string{a.Address, b.Reason, b.Failure, c.Address})
}

// BenchmarkServices measures the list and a scrape, with ten instances in each service.
func BenchmarkServices(b *testing.B) {
	for _, instances := range []int{0, 1000, 10_000} {
		w := newServicesWriter(b)
		for i := range instances {
			w.registerChecked(fmt.Sprintf("/services/s%d/i%d", i/10, i),
				fmt.Sprintf(`{"host":"10.0.%d.%d","port":80,"tags":["eu"]}`, i/256, i%256))
		}
		s, err := New(Config{Store: w.Store, Node: lone{w}})
		if err != nil {
			b.Fatal(err)
		}

		for _, route := range [][2]string{{"list", "/v1/services"}, {"scrape", "/metrics"}} {
			b.Run(fmt.Sprint(route[0], "/", instances), func(b *testing.B) {
				benchmarkRoute(b, s, route[1])
			})
		}
	}
}
