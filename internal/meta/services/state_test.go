package services

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/meta/origin"
)

// checkedFile returns a file of a registration with a health check.
func checkedFile(value, unlisted string) LinkedFile {
	fields := origin.AppendNote(nil, CheckNote([]byte(unlisted)))
	return LinkedFile{Value: []byte(value), Rev: 1, Link: "S", Fields: fields}
}

func plainFile(value string) LinkedFile { return LinkedFile{Value: []byte(value), Rev: 1} }

func TestStateAndReason(t *testing.T) {
	const path = "/services/web/a"
	listed, drainMark := checkedFile("h:1", ""), plainFile("new disk")
	failing, confirming := checkedFile("status 503", "h:1"), checkedFile(string(DrainedText("")), "h:1")
	copied := listed
	copied.Link = ""

	for _, c := range []struct {
		record Record
		state  State
		reason string
	}{
		{Record{Path: path, Listed: listed}, Healthy, ""},
		{Record{Path: path, Listed: copied}, NoCheck, ""},
		{Record{Path: path, Listed: plainFile("10.0.0.1")}, NoCheck, ""},
		{Record{Path: "/other/my.web/eu/a", Listed: listed}, Healthy, ""},
		{Record{Path: path, Listed: checkedFile("0.0.0.0:80", "")}, Unusable, "all addresses"},
		{Record{Path: path, Listed: plainFile(":80")}, Unusable, "no host"},
		{Record{Path: path, Listed: checkedFile("db1", "")}, Unusable, "no port"},
		{Record{Path: "/services/my.web/a", Listed: listed}, Unusable, "no DNS label"},
		{Record{Path: "/services/web", Listed: listed}, Unusable, "<service>/<instance>"},
		{Record{Path: "/services/web/eu/a", Listed: listed}, Healthy, "only with the directory /services/web"},
		{Record{Path: "/services/v1.2/web/a", Listed: copied}, NoCheck, "only with the directory /services/v1.2"},
		{Record{Path: "/services/prod/web/a", Listed: plainFile(":80")}, Unusable, "no host"},
		{Record{Path: path, Unlisted: failing}, Unhealthy, "status 503"},
		{Record{Path: path, Listed: listed, DrainMark: drainMark}, Draining, "new disk"},
		{Record{Path: path, Unlisted: failing, DrainMark: drainMark}, Draining, "new disk"},
		{Record{Path: path, Unlisted: confirming, DrainMark: drainMark}, Drained, "new disk"},
		{Record{Path: path, Listed: listed, Unlisted: confirming, DrainMark: drainMark}, Draining, "new disk"},
		{Record{Path: path, Listed: listed, Unlisted: confirming}, Healthy, ""},
		{Record{Path: path, Unlisted: confirming}, Drained, ""},
		{Record{Path: path, DrainMark: drainMark}, Drained, "new disk"},
	} {
		got := c.record.Status()
		assert.Equal(t, c.state, got.State, got)
		assert.T(t, strings.Contains(got.Reason, c.reason) && (got.Reason == "") == (c.reason == ""), got)
	}
}

func TestStandbys(t *testing.T) {
	all := Records{}
	add := func(path string, listed, unlisted LinkedFile) {
		all[path] = &Record{Path: path, Listed: listed, Unlisted: unlisted}
	}
	add("/services/db/1", LinkedFile{}, checkedFile("it fails", "h:1"))
	add("/services/db/2", plainFile(`{"host":"h:2","priority":10}`), LinkedFile{})
	add("/services/db/3", plainFile(`{"host":"h:3","priority":10,"weight":0}`), LinkedFile{})
	add("/services/db/4", plainFile(`{"host":"0.0.0.0","tags":"EU"}`), LinkedFile{})
	add("/services/web/1", plainFile("h:4"), LinkedFile{})
	add("/services/web/2", LinkedFile{}, checkedFile("it fails", `{"host":"h:5","priority":1,"tags":["eu"]}`))

	var got []string
	for _, s := range all.Statuses() {
		got = append(got, fmt.Sprint(s.Service, s.Instance, " ", s.Standby, s.HasTag("eu")))
	}
	assert.Equal(t, []string{
		"db1 false false", "db2 false false", "db3 true false", "db4 false true", "web1 false false", "web2 true true",
	}, got)
}

func TestOtherRegistrationsGetNoWarning(t *testing.T) {
	assert.Equal(t, nil, CheckRegistered("/workers/a", []byte("idle")))
	assert.Equal(t, nil, CheckRegistered("/services/prod/web/a", []byte("h:1")))
	assert.NotEqual(t, nil, CheckRegistered("/workers/a", []byte("0.0.0.0:80")))
	assert.NotEqual(t, nil, CheckRegistered("/services/web/a", []byte("idle")))
}
