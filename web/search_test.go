package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

func TestSearchValues(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/a", "x\r\n  host: DB-2 # old\r\ny")
	w.set("/b", strings.Repeat("İ", 300)+"db-2"+strings.Repeat("ü", 300)) // İ folds to fewer bytes
	w.set("/c", "\xffΟΔΟΣ*")
	w.set("/d", "gone")
	w.del("/d")
	_, address := start(t, Config{Store: w.Store})
	a := match{"/a", 1, 2, "host: ", "DB-2", " # old"}
	b := match{"/b", 2, 1, "…" + strings.Repeat("İ", runesBefore), "db-2", strings.Repeat("ü", runesAfter) + "…"}

	for query, want := range map[string]walkPart[match]{
		"dB-2":                   {5, []match{a, b}, ""},
		"db-2&limit=1":           {5, []match{a}, "/a"},
		"db-2&limit=1&after=/a":  {5, []match{b}, ""},
		"db-2&glob=/b*":          {5, []match{b}, ""},
		url.QueryEscape("οδος*"): {5, []match{{"/c", 3, 1, "\uFFFD", "ΟΔΟΣ*", ""}}, ""},
		"gone":                   {5, []match{}, ""},
		"gone&at=4":              {4, []match{{"/d", 4, 1, "", "gone", ""}}, ""},
	} {
		var got walkPart[match]
		assert.Equal(t, nil, json.Unmarshal([]byte(call(t, "GET", address+"/v1/search?text="+query, "").body), &got))
		assert.Equal(t, want, got, query)
	}
	for _, text := range []string{"", "%ff", strings.Repeat("x", maxSearchText+1)} {
		assert.Equal(t, http.StatusBadRequest, call(t, "GET", address+"/v1/search?text="+text, "").status)
	}
}

// A long search rests, lets writes pass, and says where to continue.
func TestLongSearchStallsNoWrite(t *testing.T) {
	testenv.SkipIfRace(t)
	synctest.Test(t, func(t *testing.T) {
		w, large := newWriter(t, store.Config{}), strings.Repeat("x", store.MaxValueOfFormat0)
		for i := range maxSearchWork/len(large) + 1 {
			w.set(fmt.Sprint("/large/", i), large)
		}
		parts := make(chan walkPart[match], 1)
		search := func(after string) {
			v := visible.New(t.Context(), w.View(), nil)
			parts <- searchValues(t.Context(), v, store.Search{Glob: allFiles, After: after}, "needle", 1)
		}

		go search("")
		synctest.Wait()
		w.set("/new", "needle")
		assert.Equal(t, 0, len(parts))
		first := <-parts
		assert.T(t, len(first.Files) == 0 && first.Next != "", first)
		search(first.Next)
		assert.Equal(t, "/new", (<-parts).Files[0].Path)
	})
}

// The routes behind the page's actions follow a user's rules, and name what is wrong.
func TestActionsOfUser(t *testing.T) {
	n := newUserNode(t, "write /app/**\nread /app/keys/tls")
	assert.Equal(t, http.StatusOK, n.ask("rw", "PUT", "/v1/files/ctl/format", "1").status)
	for request, want := range map[string]string{
		"GET search?text=1&glob=/*":          `"files":[]`,
		"GET access?below=1&path=/app":       `"read":true,"write":false,"writeSome":true}`,
		"GET access?below=1&path=/other":     `"read":false,"write":false}`,
		"GET access?below=1&path=/app/new":   `"read":true,"write":true`,
		"GET access?below=1&path=/":          `"read":false,"write":false`,
		"GET export?path=/app/keys&at=2":     `{"path":"/tls","rev":2,"value":"1"}`,
		"GET export?path=/app/port":          "NOTDIR",
		"GET export?path=/app/none":          "NOENT",
		"GET export?path=/app/*":             "BAD_PATH",
		"GET export?path=/other":             "permission denied",
		"POST check-edit?path=/app/port":     `{"warning":"the new text is empty"}`,
		"POST check-edit?path=/app/keys/tls": "permission denied",
	} {
		method, address, _ := strings.Cut(request, " ")
		got := call(t, method, n.url+"/v1/"+address, "", "Authorization", basic("deploy", userPassword)).body
		assert.T(t, strings.Contains(got, want), request, got)
	}
}
