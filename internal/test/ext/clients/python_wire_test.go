package clients

import (
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

// The node of this test has one value for all paths. It closes the connection after a read of /last.
func TestPythonHTTPAndTLS(t *testing.T) {
	t.Parallel()
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		var value atomic.Value
		value.Store([]byte(nil))
		node := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("ETag", `"1"`)
			if r.Method == http.MethodPut {
				body, _ := io.ReadAll(r.Body) // the script notices a short one
				value.Store(body)
				io.WriteString(w, `{"rev":1}`)
				return
			}
			if r.URL.Path == "/v1/files/last" {
				w.Header().Set("Connection", "close")
			}
			w.Write(value.Load().([]byte))
		}))
		node.Config.ErrorLog = log.New(io.Discard, "", 0)
		node.StartTLS()
		defer node.Close()

		ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: node.Certificate().Raw})
		checkPython(t, nil, append(runner, pythonTests+"wire.py", node.URL, string(ca))...)
	})
}
