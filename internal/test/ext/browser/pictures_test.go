package browser

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

var (
	screenshots = flag.String("screenshots", "", "folder where TestScreenshots leaves the pictures of the page")
	traffic     = flag.Duration("traffic", 0, "how long the clients of TestScreenshots work, to fill the charts")
)

const (
	oldRelease = "version: 2.13.4\nshare: 100%\n"
	newRelease = "version: 2.14.0\nshare: 10%\n"
)

// shop is the cluster in the pictures: three doozerd with their journals.
type shop struct {
	t      *testing.T
	c      *testcluster.Cluster
	deploy *client.Client // of the user who changes the configuration
}

// startShop starts a cluster that the browser can read without a CA or a password.
func startShop(t *testing.T) *shop {
	t.Helper()
	c := testcluster.ForTest(t, testcluster.Config{Name: "shop", Security: testcluster.NoTLS, Env: []string{"DOOZER_ROSECRET="},
		Settings: []string{"open-reads = true"}})
	user, err := c.AddUser(t.Context(), "deploy", "write /**")
	assert.Equal(t, nil, err)
	deploy, err := user.Dial(t.Context())
	assert.Equal(t, nil, err)
	t.Cleanup(func() { deploy.Close() })
	return &shop{t: t, c: c, deploy: deploy}
}

// dial returns a new client of one of the nodes.
func (s *shop) dial(i int) *client.Client {
	s.t.Helper()
	c, err := s.c.Machines[i%len(s.c.Machines)].Node().Dial(s.t.Context())
	assert.Equal(s.t, nil, err)
	s.t.Cleanup(func() { c.Close() })
	return c
}

func (s *shop) put(path, value string) (rev int64) {
	s.t.Helper()
	rev, err := s.deploy.Set(s.t.Context(), path, client.Clobber, []byte(value))
	assert.Equal(s.t, nil, err)
	return rev
}

// open writes the configuration, and registers the servers.
func (s *shop) open() {
	s.t.Helper()
	s.put("/config/api/database", "postgres://api@db-1.internal/orders\n")
	s.put("/config/api/limits.json", `{"cart":50,"uploads":4}`)
	s.put("/config/api/timeout", "2s")
	s.put("/config/web/notice", "Maintenance on Sunday, 02:00 UTC\n")
	s.put("/deploy/orders", "version: 2.13.3\nshare: 50%\n")
	s.put("/deploy/orders", oldRelease)
	for i, server := range [][3]string{
		{"/services/api", "1", "10.0.4.11:8000"},
		{"/services/api", "2", "10.0.4.12:8000"},
		{"/services/web", "1", "10.0.5.20:443"},
	} {
		_, err := s.dial(i).Register(s.t.Context(), server[0], server[1], []byte(server[2]))
		assert.Equal(s.t, nil, err)
	}
}

// work starts a worker at each node, and returns the function that stops them. A worker mirrors the
// progress of all, reads a setting for each of its jobs, and reports every tenth job.
func (s *shop) work() (stop func()) {
	s.t.Helper()
	ctx, cancel := context.WithCancel(s.t.Context())
	var workers sync.WaitGroup
	for i := range s.c.Machines {
		c := s.dial(i)
		m, err := c.Mirror(ctx, "/workers/*")
		assert.Equal(s.t, nil, err)
		workers.Go(func() {
			defer m.Close()
			for job := 0; ctx.Err() == nil; job++ {
				// The charts count what succeeds. A busy machine can make a request fail.
				_, _, _ = c.Get(ctx, "/config/api/timeout")
				if job%10 == 0 {
					_, _ = c.Set(ctx, fmt.Sprint("/workers/", i+1), client.Clobber, fmt.Appendf(nil, "%d jobs", job))
				}
				time.Sleep(time.Duration(rand.ExpFloat64() * float64(10*time.Millisecond)))
			}
		})
	}

	stop = func() { cancel(); workers.Wait() }
	s.t.Cleanup(stop)
	return stop
}

// The pictures of the manual can be made, from a real cluster. With -screenshots this test writes
// them.
func TestScreenshots(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.open()
	stop := s.work()
	time.Sleep(*traffic / 2)
	released := s.put("/deploy/orders", newRelease)
	time.Sleep(*traffic / 2)

	url := s.c.Machines[0].URL
	b := browse(t, url+"/#cluster")
	b.until(summary, wellWords)
	b.until(`document.querySelectorAll(".chart .line").length > 0`, true)
	b.until(`document.querySelector(".recovery").textContent.includes("no report")`, false)
	b.picture("cluster", "light", 1000)
	stop()

	b.visit("#/deploy/orders")
	b.until(texts("#file .diff .new")+".slice(0, 4)",
		[]any{"version: 2.14.0", "share: 10%", "version: 2.13.4", "share: 100%"})
	b.eval(`{
	  const play = Animation.prototype.play;
	  Animation.prototype.play = function () { // a flash stays as it is after 400 ms
	    play.call(this);
	    this.pause();
	    this.currentTime = 400;
	  };
	}`)
	s.put("/config/api/timeout", "5s")
	b.until(flashing+" > 0", true)
	b.picture("tree", "light", 660)

	b.visit(fmt.Sprintf("#/deploy/orders?rev=%d", released-1))
	b.until(text("#file .body .text"), oldRelease)
	b.picture("past", "dark", 660)
	b.assertClean(url)
}

// addUser creates a user who may write all files, and returns a function that runs doozer as that user.
func (s *shop) addUser(name string) (doozer func(args ...string)) {
	s.t.Helper()
	user, err := s.c.AddUser(s.t.Context(), name, "write /**")
	assert.Equal(s.t, nil, err)
	return func(args ...string) {
		s.t.Helper()
		cmd := exec.CommandContext(s.t.Context(), "doozer", args...)
		cmd.Env = append(os.Environ(), user.Env()...)
		out, err := cmd.CombinedOutput()
		assert.Equal(s.t, nil, err, args, string(out))
	}
}

// startServer registers an instance whose health check returns health. Closing the returned client
// stops the renewals, as a crash does.
func (s *shop) startServer(service, id, value, owner string, health error) *client.Client {
	s.t.Helper()
	cfg := s.c.Admin.Config()
	cfg.Patient, cfg.SessionLabel = true, owner
	c, err := cfg.Dial(s.t.Context(), s.c.Admin.Addr)
	assert.Equal(s.t, nil, err)
	s.t.Cleanup(func() { c.Close() })
	check := client.HealthCheck{Run: func(context.Context) error { return health }, Failures: 1}
	_, err = c.RegisterChecked(s.t.Context(), "/services/"+service, id, []byte(value), check)
	assert.Equal(s.t, nil, err)
	return c
}

// The pictures of the views Services and Changes have their own cluster, in which no workers bury the
// commands.
func TestScreenshotsOfOperations(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	ann, ben := s.addUser("ann"), s.addUser("ben")
	api1 := s.startServer("api", "1", `{"host":"10.0.4.11","port":8000,"weight":2,"tags":["eu"]}`, "api[2114]@app-1", nil)
	api2 := s.startServer("api", "2", `{"host":"10.0.4.12","port":8000,"tags":["eu"]}`, "api[1873]@app-2", nil)
	s.startServer("api", "3", "10.0.4.13:8000", "api[2290]@app-3", errors.New("the database does not answer"))
	s.startServer("web", "1", "10.0.5.20:443", "nginx[731]@web-1", nil)
	s.startServer("web", "2", "10.0.5.21:443", "nginx[702]@web-2", nil)
	billing := s.startServer("billing", "1", "10.0.3.7:8443", "java[812]@pay-1", nil)

	url := s.c.Machines[0].URL
	b := browse(t, url+"/#services")
	b.untilSays("#services", "10.0.3.7:8443")
	for i, db := range []*client.Client{api1, api2} {
		session, err := db.NewSession(t.Context())
		assert.Equal(t, nil, err)
		go func() { _, _ = session.Lock(t.Context(), "/locks/migration") }() // the page shows the outcome
		b.untilSays("#services", fmt.Sprint("1 holder, ", i, " waiter"))
	}
	billing.Close()
	b.until(texts(".departed.down td.instance"), []any{"billing/1"})

	ann("put", "/config/staging/timeout", "2s")
	ann("put", "/config/staging/limits.json", `{"cart":50,"uploads":4}`)
	ann("cp", "-m", "first release", "/config/staging", "/config/live")
	ben("drain", "-m", "new disk", "web/2")
	ben("put", "-m", "the payment provider is slow", "/config/live/timeout", "5s")
	ann("mv", "-m", "staging is now called preview", "/config/staging", "/config/preview")
	b.untilSays("#services", "new disk")
	b.until(summary, wellWords)
	b.picture("services", "light", 885)

	b.visit("#changes")
	b.untilSays("#changes", "staging is now called preview")
	b.picture("changes", "light", 386)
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
	assert.T(b.t, len(png) > 10_000 && len(png) < 250_000, name, len(png))
	if *screenshots != "" {
		assert.Equal(b.t, nil, os.WriteFile(filepath.Join(*screenshots, name+".png"), png, 0o644))
	}
}
