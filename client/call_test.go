package client

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/proto/verbs"
)

const newVerb = verbs.Unassigned

// The client repeats a request after a lost connection only if the table of verbs says that it may.
func TestNewVerb(t *testing.T) {
	table := verbs.Protocol()
	assert.Equal(t, verbs.Unknown, table.Info(newVerb).Does)
	for _, info := range []verbs.Info{
		table.Info(newVerb),
		table.With(newVerb, verbs.Info{Access: verbs.WriteAccess, Does: verbs.Writes}).Info(newVerb),
	} {
		first, second, err := loseNode(t, info)
		assert.T(t, errors.Is(err, ErrOutcomeUnknown), err)
		assert.Equal(t, [2]int{1, 0}, [2]int{first, second}, info)
	}

	first, second, err := loseNode(t,
		table.With(newVerb, verbs.Info{Does: verbs.Reads, Repeatable: true}).Info(newVerb))
	assert.Equal(t, nil, err)
	assert.Equal(t, [2]int{1, 1}, [2]int{first, second})
}

// loseNode makes a request with newVerb, and cuts the connection before the first node answers. It
// returns how many requests reached each node, and the error.
func loseNode(t *testing.T, info verbs.Info) (first, second int, err error) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		w.do("a:1", ignoreVerb(newVerb))
		c := w.client(w.config(), "a:1")
		synctest.Wait()
		c.conns.SetNodeAddr("b", "b:1")
		done := make(chan error)
		go func() {
			cl := c.pooledCall(newVerb)
			cl.SetVerbInfo(info)
			_, err := c.do(t.Context(), cl)
			done <- err
		}()

		synctest.Wait()
		w.cut("a:1")
		err = <-done
		assert.Equal(t, nil, c.Nop(t.Context()))
		waitForAddr(t, c, "b:1")
		first, second = w.got("a:1", newVerb), w.got("b:1", newVerb)
		c.Close()
	})
	return first, second, err
}
