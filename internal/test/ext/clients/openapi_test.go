package clients

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

const documentPath = webtest.Repository + "/web/static/openapi.json"

// exchange is a line of the file that the tests of package web write with -exchanges.
type exchange struct {
	Test string

	Method, URL          string
	Asked                http.Header
	Body                 []byte
	Status               int
	Header               http.Header
	Answer               []byte
	EventKind, EventData string
}

// readDocument reads the OpenAPI description, and makes it strict: a field that it does not
// describe is an error.
func readDocument(t *testing.T) *openapi3.T {
	t.Helper()
	doc, err := openapi3.NewLoader().LoadFromFile(documentPath)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, doc.Validate(t.Context()))
	for _, schema := range doc.Components.Schemas {
		if schema.Value.Type.Is("object") {
			schema.Value.AdditionalProperties.Has = new(bool)
		}
	}
	return doc
}

// TestAnswersAreAsDocumented runs the tests of package web, and checks all that they exchange with
// the server.
func TestAnswersAreAsDocumented(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	path := filepath.Join(t.TempDir(), "exchanges")
	cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-count=1", ".", "-exchanges", path)
	cmd.Dir = webtest.Repository + "/web"
	out, err := cmd.CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	f, err := os.Open(path)
	assert.Equal(t, nil, err)
	defer f.Close()

	doc, answers, events := readDocument(t), 0, 0
	checked := make(map[string]bool) // most exchanges occur several times
	for lines := json.NewDecoder(f); ; {
		var e exchange
		err := lines.Decode(&e)
		if errors.Is(err, io.EOF) {
			break
		}
		assert.Equal(t, nil, err)

		content := fmt.Sprintf("%s %s %v %q %d %v %q %s %s",
			e.Method, e.URL, e.Asked, e.Body, e.Status, e.Header, e.Answer, e.EventKind, e.EventData)
		check, count := checkAnswer, &answers
		if e.EventKind != "" {
			check, count = checkEvent, &events
		}
		if *count++; !checked[content] {
			checked[content] = true
			check(t, doc, &e)
		}
	}
	assert.T(t, answers > 300 && events > 10, answers, events)
}

// isOfPage matches the addresses of the page's own files, of health checks and of the metrics. The
// description is of /v1 alone.
var isOfPage = regexp.MustCompile(`^(https?://[^/]+)?/(static/.*|livez|readyz(\?memory)?|metrics)?$`)

// checkAnswer checks a request and its answer.
func checkAnswer(t *testing.T, doc *openapi3.T, e *exchange) {
	t.Helper()
	in := describedRequest(t, doc, e)
	if in == nil {
		assert.T(t, e.Status >= 400 || isOfPage.MatchString(e.URL), e.Test, e.Method, e.URL)
		return
	}

	// the server also reads other encodings of JSON
	inUTF8 := e.Asked.Get("Content-Type") != "application/json" || json.Valid(e.Body)
	if e.Status < 400 && inUTF8 { // the description allows whatever the server accepts
		if err := openapi3filter.ValidateRequest(t.Context(), in); err != nil {
			t.Errorf("%s: the server accepts %s %s, which is not as documented: %v", e.Test, e.Method, e.URL, err)
		}
	}

	isStream := e.Header.Get("Content-Type") == "text/event-stream" // see checkEvent
	answer := &openapi3filter.ResponseValidationInput{RequestValidationInput: in, Status: e.Status, Header: e.Header,
		Options: &openapi3filter.Options{IncludeResponseStatus: true, ExcludeResponseBody: isStream}}
	if err := openapi3filter.ValidateResponse(t.Context(), answer.SetBodyBytes(e.Answer)); err != nil {
		t.Errorf("%s: the answer to %s %s is not as documented: %v", e.Test, e.Method, e.URL, err)
	}
}

// describedRequest returns a request with its description, or nil if there is none.
func describedRequest(t *testing.T, doc *openapi3.T, e *exchange) *openapi3filter.RequestValidationInput {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), e.Method, e.URL, strings.NewReader(string(e.Body)))
	assert.Equal(t, nil, err)
	maps.Copy(req.Header, e.Asked)
	if query := req.URL.Query(); e.Method == "GET" { // in reads, an empty parameter counts as a missing one
		maps.DeleteFunc(query, func(_ string, values []string) bool { return values[0] == "" })
		req.URL.RawQuery = query.Encode()
	}

	path, params := req.URL.Path, map[string]string{}
	for template := range doc.Paths.Map() {
		prefix, name, _ := strings.Cut(template, "{")
		if rest, ok := strings.CutPrefix(path, prefix); ok && name != "" {
			// the library accepts no empty parameter
			path, params[strings.TrimSuffix(name, "}")] = template, cmp.Or(rest, "/")
			break
		}
	}

	item := doc.Paths.Value(path)
	if item == nil || item.GetOperation(e.Method) == nil && e.Method != "HEAD" {
		return nil
	}

	route := &routers.Route{
		Spec:      doc,
		Path:      path,
		PathItem:  item,
		Method:    e.Method,
		Operation: item.GetOperation(e.Method),
	}
	if e.Method == "HEAD" {
		route.Operation = item.Get
	}
	if len(e.Body) > 0 && (req.Header.Get("Content-Type") == "" || e.Method == "PUT") {
		req.Header.Set("Content-Type", "application/octet-stream") // a value may have any type
	}
	return &openapi3filter.RequestValidationInput{Request: req, PathParams: params, Route: route,
		Options: &openapi3filter.Options{AuthenticationFunc: openapi3filter.NoopAuthenticationFunc}}
}

// checkEvent checks an event's data against the schema that the description names for its kind.
func checkEvent(t *testing.T, doc *openapi3.T, e *exchange) {
	t.Helper()
	var data any
	assert.Equal(t, nil, json.Unmarshal([]byte(e.EventData), &data))
	schema := doc.Components.Schemas[map[string]string{"set": "Change", "del": "Change", "end": "Problem"}[e.EventKind]]
	assert.T(t, schema != nil, e.Test, e.EventKind)
	assert.Equal(t, nil, doc.ValidateSchemaJSON(schema.Value, data), e.Test, e.EventData)
}
