package handshake

import (
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/store"
)

func TestOldNodeMustReadAllUsers(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		st, err := store.New(store.Config{})
		assert.Equal(t, nil, err)
		set := func(path, text string) {
			m, err := store.EncodeSet(path, []byte(text), store.Clobber)
			assert.Equal(t, nil, err)
			rev := st.View().Applied() + 1
			assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: rev, Mutation: m}}, rev, nil))
		}
		caller, listener := nodeOf(t, "A", false), nodeOf(t, "A", false)
		listener.Tree = st.View
		join := func(version uint32) error {
			hello := caller.Hello()
			hello.Want, hello.Newest = listener.ID, version
			_, called, _ := ask(t, caller, listener, hello)
			return called
		}

		set(rights.FilePath("kim"), "read /a")
		assert.Equal(t, nil, join(oldestVersion))
		set(rights.FilePath("kim"), "monitor")
		require.Contains(t, fmt.Sprint(join(oldestVersion)), `cannot read the permissions of kim: run "doozer user downgrade"`)
		assert.Equal(t, nil, join(NewestVersion))
		set(ctl.NodeFile(caller.ID, ctl.Addr), caller.Addr)
		assert.Equal(t, nil, join(oldestVersion))
	})
}
