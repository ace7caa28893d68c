package cli

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestLineWriterSplitsNoLine(t *testing.T) {
	var got, want strings.Builder
	w := NewLineWriter(&got)
	for i := range 3000 {
		for _, part := range []string{"row ", fmt.Sprint(i), strings.Repeat("x", i%70) + "\nnext "} {
			fmt.Fprint(io.MultiWriter(w, &want), part)
			assert.T(t, got.Len() == 0 || strings.HasSuffix(got.String(), "\n"), i)
			assert.T(t, want.Len()-got.Len() < 2*bufferedLines, i)
		}
	}
	fmt.Fprint(io.MultiWriter(w, &want), strings.Repeat("x", longestLine))
	assert.Equal(t, want.Len(), got.Len())
	fmt.Fprint(io.MultiWriter(w, &want), "end")
	assert.Equal(t, nil, w.Flush())
	assert.T(t, want.String() == got.String())
}

func TestLineWriterKeepsItsError(t *testing.T) {
	r, closed := io.Pipe()
	r.Close()
	w := NewLineWriter(closed)
	fmt.Fprintln(w, "lost")
	assert.Equal(t, io.ErrClosedPipe, w.Flush())
	_, err := w.WriteString("more")
	assert.Equal(t, []error{io.ErrClosedPipe, io.ErrClosedPipe}, []error{err, w.Flush()})
}

func TestLineWriterKeepsBackOnlyTheLastLineOfALargeText(t *testing.T) {
	var got strings.Builder
	w := NewLineWriter(&got)
	lines, long := strings.Repeat("row\n", longestLine), strings.Repeat("x", 2*longestLine)
	w.WriteString("first ")
	n, err := w.WriteString(lines + "last ")
	assert.Equal(t, []any{len(lines) + 5, nil}, []any{n, err})
	assert.T(t, got.String() == "first "+lines, got.Len())
	w.WriteString(long)
	assert.T(t, got.String() == "first "+lines+"last "+long, got.Len())
}
