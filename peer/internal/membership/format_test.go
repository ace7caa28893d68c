package membership

import (
	"errors"
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

func TestNextFormat(t *testing.T) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	at := int64(0)
	put := func(path, value string) {
		at++
		m, err := store.EncodeSet(path, []byte(value), store.Clobber)
		assert.Equal(t, nil, err)
		assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: at, Mutation: m}}, at, nil))
	}
	next := func() string {
		text, late, err := nextFormat(st.View(), 1)
		var old *api.FormatError
		if errors.As(err, &old) {
			return fmt.Sprint("old ", old.Old)
		}
		return fmt.Sprint(text, late)
	}
	allows := func(value string) bool {
		return checkFormatFile(st.View(), []store.Step{
			{Kind: store.Set, Path: ctl.Format, Value: []byte(value)},
		}) == nil
	}
	for _, id := range []string{"A", "B"} {
		put(ctl.NodeFile(id, ctl.Addr), id+":1")
	}
	put(ctl.NodeFile("A", ctl.Knows), "1")
	put(ctl.NodeFile("A", ctl.Version), "v2")
	assert.Equal(t, "[B:1]", next())
	put(ctl.NodeFile("B", ctl.Version), "v2")
	assert.Equal(t, "old [B:1 (v2)]", next())
	assert.T(t, !allows("0 next 1") && !allows("1"))
	put(ctl.NodeFile("B", ctl.Knows), "1")
	put(ctl.NodeFile("B", ctl.Journal), "J")
	assert.Equal(t, "[the journal of B:1 (v2)]", next())
	put(ctl.Saved+"/J", "5 C")
	assert.Equal(t, "old [the journal of B:1 (v2)]", next())
	put(ctl.Saved+"/J", "5 C 1")
	assert.Equal(t, "0 next 1[]", next())
	assert.T(t, allows("0 next 1") && !allows("1") && !allows(""))
	below := ctl.Format + "/x"
	assert.NotEqual(t, nil, checkFormatFile(st.View(), []store.Step{
		{Kind: store.Set, Path: below, Value: []byte("0 next 1")},
	}))
	assert.NotEqual(t, nil, checkFormatFile(st.View(), []store.Step{
		{Kind: store.Del, Path: below},
		{Kind: store.Set, Path: ctl.Format},
	}))
	assert.Equal(t, nil, checkFormatFile(st.View(), []store.Step{{Kind: store.Del, Path: below}}),
		"a stored tree can have such a file")

	put(ctl.Format, "0 next 1")
	announced := at
	assert.Equal(t, "[A:1 (v2) B:1 (v2)]", next())
	put(ctl.NodeFile("A", ctl.Applied), fmt.Sprint(announced))
	put(ctl.NodeFile("B", ctl.Applied), fmt.Sprint(announced-1))
	assert.Equal(t, "[B:1 (v2)]", next())
	assert.T(t, !allows("1"), "not all nodes refuse older ones yet")
	put(ctl.NodeFile("B", ctl.Applied), fmt.Sprint(announced))
	assert.Equal(t, "1[]", next())
	assert.T(t, allows("1") && !allows("0 next 1") && !allows("") && !allows("2"))
	put(ctl.Format, "1")
	assert.Equal(t, "[]", next())
	assert.T(t, !allows("0") && !allows("") && allows("1"), "it stays")
	assert.Equal(t, nil, checkFormatFile(st.View(), []store.Step{
		{Kind: store.Check, Path: ctl.Format},
		{Kind: store.Set, Path: "/ctl/formats"},
	}))

	put(ctl.Format, "2")
	lower, err := store.EncodeSet(ctl.Format, []byte("1"), store.Clobber)
	assert.Equal(t, nil, err)
	guarded, added, err := guardWrite(st.View(), lower)
	assert.T(t, added && err == nil, err)
	steps, err := store.DecodeSteps(guarded)
	assert.Equal(t, nil, err)
	assert.Equal(t, "2", string(steps[0].Value), "a late script succeeds, and changes nothing")
	assert.Equal(t, store.Step{Kind: store.Check, Path: ctl.Format, Rev: at, Value: []byte{}}, steps[1])
	assert.NotEqual(t, nil, checkFormatFile(st.View(), []store.Step{{Kind: store.Del, Path: ctl.Format}}))
}
