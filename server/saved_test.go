package server

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

// The tool that writes the journal gets no answer to its reports. Other clients are refused.
func TestSaved(t *testing.T) {
	type report struct {
		rev     int64
		cluster string
	}
	reports := make(chan report, 2)
	h := startFilledWith(t, func(cfg *Config) {
		cfg.Journal = "J1"
		cfg.Saved = func(rev int64, cluster string) { reports <- report{rev, cluster} }
	})
	tool, other := dial(t, h), dial(t, h)
	tool.send(a(self).tag(1).journal("J1"))
	tool.expect(`tag 1 flags 3 path J1 value "0123456789abcdef"`)
	saved := func() *ask { return a(proto.Request_SAVED) }
	tool.send(saved().tag(2).rev(7).value("C1"), saved().tag(2).rev(9).value("C1"), saved().tag(2).value("C1"),
		a(get).tag(3).path("/a"))
	tool.expect("tag 2 flags 3 MISSING_ARG (rev or value)", `tag 3 flags 3 rev 5 value "three"`)
	assert.Equal(t, report{7, "C1"}, <-reports)
	assert.Equal(t, report{9, "C1"}, <-reports)

	other.send(saved().rev(8).value("C1"))
	other.expect("flags 3 OTHER (only the tool that writes the node's journal can report what is on disk)")
	assert.Equal(t, 0, len(reports))
}
