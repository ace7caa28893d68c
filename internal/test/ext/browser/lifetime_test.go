package browser

import (
	"net/http"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/web"
)

// The panel of a file counts its time down, and notices when the lifetime is removed.
func TestBrowserShowsTimeLeft(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set(ctl.Format, "1")
	now := func() time.Time { return time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC) }
	w.Clock = now
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	put, err := http.NewRequestWithContext(t.Context(), http.MethodPut, url+"/v1/files/a?ttl=3d", nil)
	assert.Equal(t, nil, err)
	answer, err := http.DefaultClient.Do(put)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, answer.Body.Close())

	b := browse(t, url+"/#/a")
	b.until(text("#file .facts"), "revision 2, 0 B, 2 d 23 h left of a TTL of 3 d")

	// The page may read the file again at any time, so one jump of its clock would not do.
	b.until(`(() => { let ms = performance.now(); performance.now = () => (ms += 4 * 86_400_000); return true })()`, true)
	b.until(text("#file .facts"), "revision 2, 0 B, 0 s left of a TTL of 3 d")
	w.del(ctl.Links + "/a")
	b.until(text("#file .facts"), "revision 2, 0 B")
}
