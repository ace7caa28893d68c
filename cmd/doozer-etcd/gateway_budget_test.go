package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"github.com/gorilla/websocket"
)

// Requests that do not fit together wait, and all finish. Only a stalled one is evicted.
func TestBodyBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &bodyBudget{limit: 100}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		stalled := &bodyShare{evict: cancel}
		assert.Equal(t, nil, b.grow(ctx, stalled, 60))
		time.Sleep(slowRequest / 2)

		var uploads sync.WaitGroup
		for range 20 {
			uploads.Go(func() {
				s := &bodyShare{evict: func() { t.Error("a quick request was evicted") }}
				defer b.release(s)
				for size := range 50 {
					assert.Equal(t, nil, b.grow(t.Context(), s, size))
					time.Sleep(time.Millisecond)
				}
			})
		}
		time.Sleep(slowRequest / 4)
		b.mu.Lock()
		assert.Equal(t, b.limit, b.used)
		b.mu.Unlock()
		assert.Equal(t, nil, ctx.Err())

		uploads.Wait()
		assert.Equal(t, context.Canceled, b.grow(ctx, stalled, 61))
		assert.Equal(t, 0, b.used)
	})
}

// Stalled uploads keep no large request out. They end when their memory is needed.
func TestStalledUploads(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	addr, s := startServerWith(t, startNode(t), &options{dir: "/etcd"})
	begin := `{"key":"YQ==","value":"` + strings.Repeat("A", 3*smallRequest)
	put := func() {
		answer, err := http.Post("http://"+addr+"/v3/kv/put", "application/json", strings.NewReader(begin+`"}`))
		assert.Equal(t, nil, err)
		answer.Body.Close()
		assert.Equal(t, http.StatusOK, answer.StatusCode)
	}
	awaitShares := func(want int) {
		for got := -1; got != want; time.Sleep(time.Millisecond) {
			assert.Equal(t, nil, ctx.Err(), got, want)
			s.bodies.mu.Lock()
			got = s.bodies.shares.Len()
			s.bodies.mu.Unlock()
		}
	}

	socket, _, err := websocket.DefaultDialer.DialContext(ctx, "ws://"+addr+"/v3/kv/put", nil)
	assert.Equal(t, nil, err)
	defer socket.Close()
	message, err := socket.NextWriter(websocket.TextMessage)
	assert.Equal(t, nil, err)
	fmt.Fprint(message, begin)
	stalled := []net.Conn{socket.NetConn()}
	for range 20 {
		conn, err := net.Dial("tcp", addr)
		assert.Equal(t, nil, err)
		defer conn.Close()
		fmt.Fprintf(conn, "POST /v3/kv/put HTTP/1.1\r\nHost: etcd\r\nContent-Length: %d\r\n\r\n%s", maxMessage, begin)
		stalled = append(stalled, conn)
	}
	awaitShares(len(stalled))
	put()
	awaitShares(len(stalled))

	s.bodies.mu.Lock()
	s.bodies.limit = 0
	for place := s.bodies.shares.Front(); place != nil; place = place.Next() {
		place.Value.(*bodyShare).begun = time.Now().Add(-slowRequest)
	}
	s.bodies.mu.Unlock()
	put()
	for _, conn := range stalled {
		context.AfterFunc(ctx, func() { conn.Close() })
		answer, _ := io.ReadAll(conn)
		assert.T(t, strings.Contains(string(answer), "others need its memory"), string(answer))
	}
	awaitShares(0)
}
