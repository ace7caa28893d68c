package main

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestCheckRevisions(t *testing.T) {
	for request, isRounded := range map[string]bool{
		`{"revision":1.0000000000001e+14}`:                              true,
		`{"create_request":{"startRevision" : "1.2345e+14"}}`:           true,
		`{"min_mod_revision":1,"max_mod_revision":1.0000000000001e+14}`: true,
		`{"leader":{"rev":1.0000000000001e+14}}`:                        true,
		`{"revision":100000000000005}`:                                  false,
		`{"revision":1.00000000000005e+14}`:                             false, // all digits
		`{"revision":1.0000000000005E14}`:                               false, // Java omits only zeros
		`{"revision":3.110574466911e+13}`:                               false, // too short to be rounded
		`{"max_mod_revision":1e+18}`:                                    false,
		`{"max_mod_revision":9.007199254741e+15}`:                       false, // above all revisions
		`{"TTL":1.5e+14}`:                                               false,
		`{"name":"\"revision\":1.5e+14"}`:                               false,
	} {
		assert.Equal(t, isRounded, checkRevisions([]byte(request)) != nil, request)
	}
}

// Calls and watches fail with advice, and the transaction writes nothing.
func TestRoundedRevisionsAreRefused(t *testing.T) {
	t.Parallel()
	ctx, addr := patientContext(t), startServer(t, startNode(t))
	for path, body := range map[string]string{
		"kv/range": `{"key":"<a>","revision":1.0000000000001e+14}`,
		"kv/txn": `{"compare":[{"key":"<a>","target":"MOD","mod_revision":1.0000000000001e+14}],` +
			`"failure":[{"request_put":{"key":"<a>"}}]}`,
		"watch": `{"create_request":{"key":"<a>","start_revision":1.0000000000001e+14}}`,
	} {
		resp := sendJSON(ctx, t, addr, "/v3/"+path, body)
		text, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		assert.Equal(t, nil, err)
		assert.Equal(t, http.StatusBadRequest, resp.StatusCode, path, string(text))
		assert.T(t, strings.Contains(string(text), "cjson.encode_number_precision(16)"), path, string(text))
	}
	a, err := dialClient(t, addr).Get(ctx, "a")
	assert.T(t, err == nil && a.Count == 0, a, err)
}
