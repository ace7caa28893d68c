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
func TestLastMessageDependsOnClient(t *testing.T) {
	const keepAlive = "Connection: keep-alive\r\n"
	for _, c := range []struct{ client, headers, want string }{
		{"net/http", "User-Agent: Go-http-client/1.1\r\n", ""},
		{"JDK", keepAlive + "User-Agent: Java/21.0.4\r\nAccept: */*\r\n", ""},
		{"renamed JDK", keepAlive + "User-Agent: shop\r\nAccept: text/html, image/gif, image/jpeg, */*; q=0.2\r\n", ""},
		{"Apache", keepAlive + "User-Agent: Apache-HttpClient/4.5.14 (Java/17.0.15)\r\n", ""},
		{"Python", keepAlive, dismissal},
		{"TypeScript", keepAlive + "User-Agent: node\r\nAccept: */*\r\n", dismissal},
		{"net/http on request", keepAlive + "User-Agent: Go-http-client/1.1\r\n", dismissal},
	} {
		t.Run(c.client, func(t *testing.T) { expectLastMessage(t, c.headers, c.want) })
	}
}

// expectLastMessage checks what a shutdown sends on a connection that has had one request.
func expectLastMessage(t *testing.T, headers, want string) {
	synctest.Test(t, func(t *testing.T) {
		s, err := New(configOf(newWriter(t, store.Config{}).Store))
		assert.Equal(t, nil, err)
		l := newPipes()
		go s.Serve(l)
		conn := l.dial()
		io.WriteString(conn, "HEAD /livez HTTP/1.1\r\nHost: localhost\r\n"+headers+"\r\n")
		answers := bufio.NewReader(conn)
		_, err = http.ReadResponse(answers, nil)
		assert.Equal(t, nil, err)
		synctest.Wait()
		go s.Shutdown(t.Context())
		rest, _ := io.ReadAll(answers)
		assert.Equal(t, want, string(rest))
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
