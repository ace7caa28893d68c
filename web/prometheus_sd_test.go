package web

import (
	"net/http"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

func TestPrometheusSD(t *testing.T) {
	w := newWriter(t, store.Config{})
	_, url := start(t, Config{Store: w.Store}) // without a node, so without a majority
	url += "/v1/prometheus-sd"
	assert.Equal(t, "[]\n", body(t, get(t, url)))
	w.set("/services/web/a", "10.0.0.1:80\n")
	w.set("/services/web/b", `{"host":"2001:db8::1","port":80,"tags":["eu","new"]}`)
	w.set("/services/web/wrong", "?")
	w.set("/services/db/1", "db1")
	w.set("/other/web/a", "10.0.0.9:80")
	w.set("/other/web/b", "2001:db8::1") // Prometheus adds a port only to an address in brackets

	for query, want := range map[string]string{
		"": `{"targets":["db1"],"labels":{"__meta_doozer_instance":"1","__meta_doozer_service":"db"}},` +
			`{"targets":["10.0.0.1:80"],"labels":{"__meta_doozer_instance":"a","__meta_doozer_service":"web"}},` +
			`{"targets":["[2001:db8::1]:80"],"labels":{"__meta_doozer_instance":"b","__meta_doozer_service":"web","__meta_doozer_tags":",eu,new,"}}`,
		"?service=db": `{"targets":["db1"],"labels":{"__meta_doozer_instance":"1","__meta_doozer_service":"db"}}`,
		"?dir=/other": `{"targets":["10.0.0.9:80"],"labels":{"__meta_doozer_instance":"a","__meta_doozer_service":"web"}},` +
			`{"targets":["[2001:db8::1]"],"labels":{"__meta_doozer_instance":"b","__meta_doozer_service":"web"}}`,
		"?service=no":           "",
		"?service=/services/db": `{"targets":["db1"],"labels":{"__meta_doozer_instance":"1","__meta_doozer_service":"db"}}`,
	} {
		resp := get(t, url+query)
		// Prometheus takes no other
		assert.Equal(t, "application/json", strings.Split(resp.Header.Get("Content-Type"), ";")[0])
		assert.Equal(t, "["+want+"]\n", body(t, resp), query)
	}
	for _, query := range []string{"?dir=other", "?dir=/", "?name=web"} {
		assert.Equal(t, http.StatusBadRequest, get(t, url+query).StatusCode, query)
	}
}

func TestPrometheusLabelsOfMetadata(t *testing.T) {
	w := newWriter(t, store.Config{})
	_, url := start(t, Config{Store: w.Store})
	w.set("/services/web/a", `{"host":"h:1","a-b":"1","a_b":"2","a~b":"3","é.x":"4","é-x":"5","__address__":"6",`+
		`"service":"7","meta":{"tags":"8"}}`)
	want := `[{"targets":["h:1"],"labels":{"__meta_doozer_instance":"a","__meta_doozer_meta___address__":"6",` +
		`"__meta_doozer_meta___x":"5","__meta_doozer_meta_a_b":"2","__meta_doozer_meta_service":"7",` +
		`"__meta_doozer_meta_tags":"8","__meta_doozer_service":"web"}}]` + "\n"
	assert.Equal(t, want, body(t, get(t, url+"/v1/prometheus-sd")))
}

// Prometheus keeps its targets while servers register again after a restore.
func TestPrometheusSDFailsWhileRelisting(t *testing.T) {
	w := newWriter(t, store.Config{})
	_, url := start(t, Config{Store: w.Store})
	w.set(ctl.Begun, "OLD NEW 1 serving")
	assert.Equal(t, http.StatusServiceUnavailable, get(t, url+"/v1/prometheus-sd").StatusCode)
	w.set(ctl.Begun, "OLD NEW 1 serving granting")
	assert.Equal(t, "[]\n", body(t, get(t, url+"/v1/prometheus-sd")))
}
