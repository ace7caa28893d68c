package main

import (
	"math"
	"os/exec"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

func TestLongestGap(t *testing.T) {
	times := []time.Duration{1, 10, 12, 30, 31, 60}
	for _, c := range []struct{ from, to, want time.Duration }{
		{0, 70, 29}, {0, 40, 18}, {11, 13, 1},
		{12, 29, 17}, // nothing before the end
		{40, 50, 10}, {70, 99, 29}, {5, 5, 0},
	} {
		assert.Equal(t, c.want, longestGap(times, c.from, c.to), c)
	}
}

func TestSummarizeLogs(t *testing.T) {
	var h host
	for _, s := range []*service{&h.node, &h.journal} {
		p, err := testcluster.Start("it", exec.Command("sh", "-c", `cat >&2 <<'END'
time=1 level=WARN msg="a \"b\" c" err=x
time=2 level=INFO msg=fine
time=2 level=ERROR msg=bad
END`))
		assert.Equal(t, nil, err)
		<-p.Ended()
		*s = append(*s, p)
	}
	want := "warnings and errors in the logs:\n     2  WARN \"a \\\"b\\\" c\"\n     2  ERROR bad\n"
	assert.Equal(t, want, summarizeLogs([]*host{&h}))
}

func TestDifferingFiles(t *testing.T) {
	want := map[string]uint64{"/a": 1, "/b": 2}
	assert.Equal(t, 0, len(differingFiles("B", want, map[string]uint64{"/a": 1, "/b": 2})))
	for _, got := range []map[string]uint64{{"/a": 1, "/b": 3}, {"/a": 1}, {"/a": 1, "/b": 2, "/c": 0}} {
		assert.Equal(t, 1, len(differingFiles("B", want, got)), got)
	}
}

func TestKnownToMajorities(t *testing.T) {
	assert.Equal(t, int64(7), knownToMajorities([]int64{9, 0, 7}))
	assert.Equal(t, int64(3), knownToMajorities([]int64{9, 0, 7, 3, 2}))
}

func TestLastNeeded(t *testing.T) {
	const off = math.MaxInt64
	for _, c := range []struct {
		hosts []readiness
		want  time.Duration
	}{
		{[]readiness{{5, 6}, {9, 8}, {70, 71}}, 9},     // two of three are enough
		{[]readiness{{5, 60}, {9, 8}, {70, 71}}, 60},   // the first journal started late
		{[]readiness{{5, 0}, {9, 0}, {0, 0}}, 5},       // a survivor counts
		{[]readiness{{off, off}, {9, 8}, {4, 71}}, 71}, // a host never returned
	} {
		assert.Equal(t, c.want, lastNeeded(c.hosts), c.hosts)
	}
}
