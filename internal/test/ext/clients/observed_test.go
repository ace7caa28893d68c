package clients

import (
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

// The node of this test answers with the path and the body of the request.
func TestTypeScriptMocksAndTracers(t *testing.T) {
	t.Parallel()
	node := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the script notices a short one
		w.Header().Set("ETag", `"1"`)
		io.WriteString(w, r.URL.Path+string(body))
		if r.URL.Path == "/endless" {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		}
	}))
	defer node.Close()

	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: node.Certificate().Raw})
	runNodeTest(t, "observed.mjs", node.URL, string(ca))
}
