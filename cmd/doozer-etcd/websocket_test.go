package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/gorilla/websocket"
)

// TestWebSocket watches two keys by one WebSocket, at an etcd and at Doozer. The answers must be
// the same.
func TestWebSocket(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	var answers [][]any
	for _, addr := range []string{startEtcd(t), startServer(t, startNode(t))} {
		conn, resp, err := websocket.DefaultDialer.DialContext(ctx, "ws://"+addr+"/v3/watch", nil)
		assert.Equal(t, nil, err)
		defer conn.Close()
		assert.Equal(t, http.StatusSwitchingProtocols, resp.StatusCode)
		var got []any
		next := func() {
			t.Helper()
			var answer any
			assert.Equal(t, nil, conn.ReadJSON(&answer))
			got = append(got, withoutRevisions(answer))
		}

		for _, key := range []string{"<a>", "<b>"} {
			assert.Equal(t, nil, conn.WriteMessage(websocket.TextMessage,
				[]byte(encodeKeys(`{"create_request":{"key":"`+key+`"}}`))))
			next()
		}

		for _, key := range []string{"<b>", "<a>"} {
			post(ctx, t, addr, "/v3/kv/put", `{"key":"`+key+`","value":"<1>"}`)
			next()
		}
		answers = append(answers, got)
	}
	assert.Equal(t, answers[0], answers[1])
}

// TestWebSocketOfOtherSite checks that no page of another site can open one.
func TestWebSocketOfOtherSite(t *testing.T) {
	t.Parallel()
	addr := startServer(t, startNode(t))
	for origin, want := range map[string]int{
		"http://" + addr:      http.StatusSwitchingProtocols,
		"http://evil.example": http.StatusForbidden,
	} {
		_, resp, _ := websocket.DefaultDialer.DialContext(patientContext(t), "ws://"+addr+"/v3/watch",
			http.Header{"Origin": {origin}})
		assert.Equal(t, want, resp.StatusCode, origin)
	}
}

// TestWebSocketToken passes the token of a user as browsers can.
func TestWebSocketToken(t *testing.T) {
	t.Parallel()
	addr, _ := startWith(t, startNode(t), &options{dir: "/etcd", usersOnly: true})
	for token, want := range map[string]string{"": "user name is empty", "x": "invalid auth token"} {
		header := make(http.Header)
		if token != "" {
			header.Set("Sec-Websocket-Protocol", "Bearer, "+token)
		}
		conn, _, err := websocket.DefaultDialer.DialContext(patientContext(t), "ws://"+addr+"/v3/watch", header)
		assert.Equal(t, nil, err)
		defer conn.Close()
		assert.Equal(t, nil, conn.WriteMessage(websocket.TextMessage, []byte(`{"create_request":{}}`)))
		_, text, err := conn.ReadMessage()
		assert.T(t, err == nil && strings.Contains(string(text), want), string(text), err)
	}
}
