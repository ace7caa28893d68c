package web

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

// Libraries and proxies repeat a read after a bare close, and not after status 408.
func TestShutdownClosesOtherConnectionsBare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := New(Config{Store: newWriter(t, store.Config{}).Store})
		assert.Equal(t, nil, err)
		l := newPipes()
		go s.Serve(l)
		conn := l.dial()
		io.WriteString(conn, "HEAD /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
		answers := bufio.NewReader(conn)
		_, err = http.ReadResponse(answers, nil)
		assert.Equal(t, nil, err)
		synctest.Wait()
		go s.Shutdown(t.Context())
		rest, _ := io.ReadAll(answers)
		assert.Equal(t, "", string(rest))
	})
}

// A write that is on its way when its connection ends gets status 408, and is not carried out.
func TestShutdownDismissesConnections(t *testing.T) {
	for _, isUsed := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newWriter(t, store.Config{})
			s, err := New(Config{Store: w.Store, Node: lone{w}})
			assert.Equal(t, nil, err)
			l := newPipes()
			go s.Serve(l)
			conn := l.dial()
			answers := bufio.NewReader(conn)
			put := func(path string) int {
				io.WriteString(conn, "PUT /v1/files"+path+" HTTP/1.1\r\nHost: localhost\r\n"+
					"Connection: keep-alive\r\nContent-Length: 0\r\n\r\n")
				answer, err := http.ReadResponse(answers, nil)
				assert.Equal(t, nil, err)
				io.Copy(io.Discard, answer.Body)
				return answer.StatusCode
			}

			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if isUsed {
				assert.Equal(t, http.StatusOK, put("/early"))
			} else {
				cancel() // until then, a new connection may send its request
			}
			synctest.Wait()
			go s.Shutdown(ctx)
			synctest.Wait()
			assert.Equal(t, http.StatusRequestTimeout, put("/late"))
			time.Sleep(time.Second)
			_, rev := w.View().Get("/late")
			assert.Equal(t, int64(store.Missing), rev)
		})
	}
}
