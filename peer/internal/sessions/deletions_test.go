package sessions

import (
	"errors"
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/store"
)

// Deletions share transactions. One that no longer holds stops no other.
func TestDeleteAll(t *testing.T) {
	const files = 3*maxTogether + 1
	l := newTree(t)
	var all []deletion
	for i := range files {
		path := fmt.Sprint("/f/", i)
		l.put(t, path, "")
		_, rev := l.st.View().Get(path)
		all = append(all, deletion{{Kind: store.Del, Path: path, Rev: rev}})
	}
	changed := map[int]bool{maxTogether + 3: true, files - 1: true}
	for i := range changed {
		l.put(t, all[i][0].Path, "new")
	}
	before := l.at
	results, err := l.keeper(0).deleteAll(t.Context(), all)
	assert.Equal(t, nil, err)
	assert.Equal(t, files, len(results))
	for i, err := range results {
		assert.Equal(t, changed[i], errors.Is(err, store.ErrRevMismatch), i)
	}
	left, _ := l.st.View().Stat("/f")
	assert.Equal(t, len(changed), left)
	assert.Equal(t, int64(4+maxTogether), l.at-before, "writes")

	last := all[files-1]
	last[0].Rev = store.Clobber
	results, err = l.keeper(0).deleteAll(t.Context(), []deletion{last, last}) // which no transaction can do
	assert.Equal(t, []error{nil, nil}, results)
	assert.Equal(t, nil, err)
}

// A session that is renewed at the last moment lives on, and the others that were silent end.
func TestRenewedAmongSilent(t *testing.T) {
	l := newTree(t)
	all := liveSessions{l.keeper(0), newTable(), new(grace)}
	for i := range 2 * maxTogether {
		name := fmt.Sprint("s", i)
		l.put(t, "/ctl/sess/"+name, "")
		all.noteRenewal(name, newLife(l.at, 0))
	}
	l.put(t, "/ctl/sess/s3", "")
	_, err := all.expireBatch(t.Context(), membership.Turn{First: true}, sample{l.st.View(), 1 << 40})
	assert.Equal(t, nil, err)
	left, _ := l.st.View().Stat("/ctl/sess")
	_, rev := l.st.View().Get("/ctl/sess/s3")
	assert.T(t, left == 1 && rev > 0, left, rev)
}
