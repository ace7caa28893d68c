package webtest

import (
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
	"github.com/ha/doozer/web"
)

var screenshots = flag.String("screenshots", "", "folder where TestScreenshots leaves the pictures of the page")

// shop holds the files in the pictures. Their revisions are the same whenever the pictures are
// made.
var shop = [][2]string{
	{"/config/api/database", "postgres://api@db-1.internal/orders\n"},
	{"/config/api/limits.json", `{"cart":50,"uploads":2}`},
	{"/config/api/limits.json", `{"cart":50,"uploads":4}`},
	{"/config/api/timeout", "2s"},
	{"/config/web/notice", "Maintenance on Sunday, 02:00 UTC\n"},
	{"/db/leader", "10.0.3.2:5432"},
	{"/locks/import", "worker-7"},
	{"/services/api/1", "10.0.4.11:8000"},
	{"/services/api/2", "10.0.4.12:8000"},
	{"/services/web/1", "10.0.5.20:443"},
	{"/deploy/orders", "version: 2.13.4\nshare: 100%\n"},
	{"/deploy/orders", "version: 2.14.0\nshare: 10%\n"},
}

// startShop serves the files of the shop from one of three nodes.
func startShop(t *testing.T) (*writer, string) {
	t.Helper()
	w := newWriter(t)
	ids := []string{"TODGJ74JPKBC2L4S", "6MSKHYCO3WEZ2U3L", "LT63TPSNVWVUFM47"}
	node := &fakeNode{status: proto.Status{ID: ids[0], LeaseMS: 20, Clients: 12, Sessions: 3, FirstKept: 1}}
	for i, id := range ids {
		w.set(fmt.Sprint("/ctl/cal/", i), id)
		w.set("/ctl/node/"+id+"/addr", fmt.Sprintf("10.0.1.%d:8046", i+1))
		w.set("/ctl/node/"+id+"/hostname", fmt.Sprint("doozer-", i+1))
		w.set("/ctl/node/"+id+"/version", "v1.0.0")
		w.set("/ctl/node/"+id+"/writable", "true")
	}

	w.set(ctl.Format, "1") // from here on, changes have a time
	for i, file := range shop {
		from := origin.Origin{
			Time:   time.Now().Add(time.Duration(i-len(shop)) * 47 * time.Minute),
			Author: "deploy@10.0.3.7",
		}
		w.apply(store.EncodeStep(&store.Step{
			Kind:   store.Set,
			Path:   file[0],
			Value:  []byte(file[1]),
			Rev:    store.Clobber,
			Fields: from.AppendFields(nil),
		}))
	}

	node.hears(0, 3, 5)
	node.status.Applied = w.View().Applied()
	node.status.Recovery = &proto.RecoveryStatus{On: true, Durable: node.status.Applied, BehindMS: 12}
	for i, id := range ids {
		node.status.Members[i].ID, node.status.Members[i].Applied = id, node.status.Applied
	}

	s, err := web.New(web.Config{Store: w.Store, Node: node, Name: "shop", ID: ids[0]})
	assert.Equal(t, nil, err)
	mux := http.NewServeMux()
	mux.Handle("/", s)
	mux.HandleFunc("GET /v1/stats", serveDay)
	ts := httptest.NewServer(mux)
	t.Cleanup(func() {
		assert.Equal(t, nil, s.Shutdown(t.Context()))
		ts.CloseClientConnections()
		ts.Close()
	})
	return w, ts.URL
}

// serveDay reports the figures of five minutes on a shop's ordinary day.
func serveDay(w http.ResponseWriter, _ *http.Request) {
	samples := make([]map[string]int, 300)
	for i := range samples {
		x := float64(i)
		wave := 1 + 0.3*math.Sin(x/40) + 0.1*math.Sin(x/7) + 0.05*math.Sin(x/3)
		of := func(mean float64) int { return int(mean * wave) }
		samples[i] = map[string]int{"writes": of(140), "reads": of(2300), "events": of(620), "write_p50_us": of(380),
			"write_p99_us": of(2100), "read_p50_us": of(45), "read_p99_us": of(310)}
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"every_ms": 1000, "samples": samples})
}

// The pictures of README can be made. With -screenshots this test writes them.
func TestScreenshots(t *testing.T) {
	t.Parallel()
	w, url := startShop(t)
	b := browse(t, url+"/#/deploy/orders")
	b.until(texts("#file .diff .new"), []any{"version: 2.14.0", "share: 10%", "version: 2.13.4", "share: 100%"})
	b.eval(`{
	  const now = Date.now();
	  Date.now = () => now; // so that no age differs
	  const play = Animation.prototype.play;
	  Animation.prototype.play = function () { // a flash stays as it is after 400 ms
	    play.call(this);
	    this.pause();
	    this.currentTime = 400;
	  };
	}`)
	w.set("/config/api/timeout", "5s")
	b.until(flashing, 1.0)
	b.picture("tree", "light", 660)

	b.visit(fmt.Sprintf("#/deploy/orders?rev=%d", w.View().Applied()-2))
	b.until(text("#file .body .text"), "version: 2.13.4\nshare: 100%\n")
	b.picture("past", "dark", 660)

	b.visit("#cluster")
	b.until(summary, wellWords)
	b.until(`document.querySelectorAll(".chart .line").length > 0`, true)
	b.picture("cluster", "light", 760)
	b.assertClean(url)
}

// picture takes a picture of the page in a colour scheme, height pixels high.
func (b *tab) picture(name, scheme string, height int64) {
	b.t.Helper()
	media := emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
	}
	_, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, media)
	assert.Equal(b.t, nil, err)
	b.do(chromedp.EmulateViewport(1280, height))
	b.eval(`new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)))`)
	png, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
	assert.Equal(b.t, nil, err)
	assert.T(b.t, len(png) > 10_000 && len(png) < 150_000, name, len(png))
	if *screenshots != "" {
		assert.Equal(b.t, nil, os.WriteFile(filepath.Join(*screenshots, name+".png"), png, 0o644))
	}
}
