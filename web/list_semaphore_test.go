package web

import (
	"context"
	"io"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// A list waits while all permits of its user are taken, until an answer is built or a permit is
// over.
func TestListSemaphore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriter(t, store.Config{})
		w.set("/a", "1")
		s, err := New(configOf(w.Store))
		assert.Equal(t, nil, err)
		takeAll := func() (last *request) {
			for range permitsPerUser {
				last = &request{Server: s, w: httptest.NewRecorder(), ctx: t.Context(), who: rights.AsNobody()}
				assert.Equal(t, nil, last.acquireList())
			}
			return last
		}
		timeOf := func(path string) time.Duration {
			answer, began := httptest.NewRecorder(), time.Now()
			s.ServeHTTP(answer, httptest.NewRequest("GET", "http://localhost/v1/"+path, nil))
			assert.Equal(t, 200, answer.Code, path)
			return time.Since(began)
		}

		for _, path := range []string{"walk", "changes", "files/"} {
			takeAll()
			assert.Equal(t, time.Duration(0), timeOf("files/a"))
			assert.Equal(t, maxPermitTime, timeOf(path), path)
		}

		last := takeAll()
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		synctest.Wait()
		assert.T(t, s.permits.take(gone, "") == nil)
		s.permits.take(gone, "other")()
		io.WriteString(last.w, "the answer")
		assert.Equal(t, time.Duration(0), timeOf("walk"))

		time.Sleep(maxPermitTime)
		synctest.Wait()
		assert.Equal(t, 0, len(s.permits.byUser))
	})
}
