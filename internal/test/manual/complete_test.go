package manual_test

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

// Metrics and the flags of the programs are tested in the packages web, cmd/doozer and cmd/doozerd.

// client.proto explains all verbs, errors and flags.
func TestProtocolIsDocumented(t *testing.T) {
	text := page(t, "proto/client.proto")
	count := 0
	for _, values := range []map[string]int32{
		proto.Request_Verb_value,
		proto.Response_Err_value,
		proto.Response_Flag_value,
	} {
		for name, number := range values {
			count++
			if name != "REDIRECT" &&
				!regexp.MustCompile(fmt.Sprintf(`\n +%s = %d; +// \S`, name, number)).MatchString(text) {
				t.Errorf("client.proto does not explain %s, %d", name, number)
			}
		}
	}
	assert.T(t, count > 30, count)
}

// The page explains the files of the cluster that people use, and package ctl all others.
func TestControlFilesAreDocumented(t *testing.T) {
	text, code := page(t, "doc/reference.md"), page(t, "internal/ctl/ctl.go")
	below := regexp.MustCompile(`^/ctl/([a-z]+)|^/([a-z]+)$`)
	found := map[string]bool{}
	for _, f := range sources(t) {
		ast.Inspect(f, func(n ast.Node) bool {
			for _, m := range below.FindAllStringSubmatch(controlPath(n), -1) {
				found[m[1]+m[2]] = true
			}
			return true
		})
	}

	for name := range found {
		constant := `\w+ += Dir \+ "/` + regexp.QuoteMeta(name) + `"`
		inCode := regexp.MustCompile(constant + ` +// \S|\n\t?// \S.*\n(\t|const )` + constant)
		if !strings.Contains(text, "`/ctl/"+name) && !inCode.MatchString(code) {
			t.Errorf("neither doc/reference.md nor package ctl explains /ctl/%s", name)
		}
	}
	assert.T(t, found["cal"] && found["node"] && found["sess"] && found["err"], found)
}

// controlPath returns the path below /ctl that n stands for: a text, or a text that is added to
// ctl.Dir.
func controlPath(n ast.Node) string {
	switch n := n.(type) {
	case *ast.BasicLit:
		if text := unquoted(n); strings.HasPrefix(text, "/ctl/") {
			return text
		}
	case *ast.BinaryExpr:
		dir, _ := n.X.(*ast.Ident)
		if l, ok := n.Y.(*ast.BasicLit); ok && dir != nil && dir.Name == "Dir" {
			return unquoted(l)
		}
	}
	return ""
}

// Users of a program have its manual page, so that must explain the variables.
func TestEnvironmentIsDocumented(t *testing.T) {
	pages := page(t, "internal/release/man/doozer.1") + page(t, "internal/release/man/doozerd.8") + page(t, "internal/release/man/doozer-backup.1")
	name := regexp.MustCompile(`^DOOZERD?_[A-Z]+$`)
	count := 0
	for _, text := range texts(t) {
		if !name.MatchString(text) {
			continue
		}
		count++
		if !strings.Contains(pages, text) {
			t.Errorf("no manual page tells of %s", text)
		}
	}
	assert.T(t, count >= 5, count)
}

func TestEndpointsAreDocumented(t *testing.T) {
	var api struct{ Paths map[string]any }
	assert.Equal(t, nil, json.Unmarshal([]byte(page(t, "web/static/openapi.json")), &api))
	text := page(t, "doc/http.md") + page(t, "doc/operations.md")
	for path := range api.Paths {
		name, _, _ := strings.Cut(strings.TrimPrefix(path, "/v1/"), "/")
		if !regexp.MustCompile(`(/v1|\$V1)/` + regexp.QuoteMeta(name)).MatchString(text) {
			t.Errorf("doc/http.md does not tell of %s", path)
		}
	}
	assert.T(t, len(api.Paths) > 5, len(api.Paths))
}
