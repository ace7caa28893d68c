package render

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// renderOnce renders a template as "doozer template -once" does, and calls afterRead after each read. It returns
// the text, the number of files in memory, and the number of reads.
func (p *proxy) renderOnce(text string, afterRead func()) (_ string, files, reads int) {
	live := FilesMatching("")
	parsed, err := Parse("t", text, live)
	assert.Equal(p.t, nil, err)
	output, err := parsed.Execute(func() error {
		defer afterRead()
		reads++
		return live.ReadOnce(p.t.Context(), p.user)
	})
	assert.Equal(p.t, nil, err)
	return string(output), live.Len(), reads
}

func TestReadOnceChoosesBetweenFilesAndTheirParent(t *testing.T) {
	p := newProxy(t, "", "read /**\n")
	for i := range 2 * servers {
		p.write(fmt.Sprintf("/other/f%d", i), "")
	}
	for _, path := range []string{"/a/x", "/a/y", "/a/z", "/b/x"} {
		p.write(path, "v")
	}
	const all = 3*servers + 4

	for _, c := range []struct {
		name, template, want string
		files, reads         int
	}{
		{"a large parent is not read", `{{getv "/a/x"}}{{ls "/b"}}{{getv "/c" "d"}}{{getv "/b/x"}}`, "v[x]dv", 2, 3},
		{"a small parent is read at once", `{{getv "/a/x"}}{{getv "/a/y"}}{{getv "/a/z"}}`, "vvv", 3, 2},
		{
			"many files are read with their parent",
			`{{getv "/a/x"}}{{range 300}}{{getv (printf "/web/s%d/addr" .)}}{{end}}`, "v" + strings.Repeat("x", servers), all, 6,
		},
	} {
		text, files, reads := p.renderOnce(c.template, func() {})
		assert.Equal(t, []any{c.want, c.files, c.reads}, []any{text, files, reads}, c.name)
	}
}

func TestReadOnceKeepsOneRevision(t *testing.T) {
	p := newProxy(t, "", "read /**\n")
	version := 0
	writeBoth := func() {
		version++
		p.write("/a/x", fmt.Sprint(version))
		p.write("/b/x", fmt.Sprint(version))
	}
	writeBoth()
	text, files, _ := p.renderOnce(`{{getv "/a/x"}} {{getv "/b/x"}}`, writeBoth)
	assert.Equal(t, []any{"1 1", 2}, []any{text, files})
}
