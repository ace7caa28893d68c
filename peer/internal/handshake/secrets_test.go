package handshake

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights/access"
)

// While secrets are replaced, or the first one is set, every two nodes that are neighbours in the
// order of the steps link, in both directions. Nodes that have no common secret refuse each other,
// and both know why.
func TestNodesWhileSecretsChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		secrets := func(c access.Config) *access.Secrets {
			s, err := c.New()
			assert.Equal(t, nil, err)
			return s
		}

		none, one, two := access.Open(), secrets(access.Config{RW: "one"}), secrets(access.Config{RW: "two"})
		both, optional := secrets(access.Config{RW: "two", OldRW: "one"}), one.Optional()
		for _, c := range []struct {
			a, b  *access.Secrets
			links bool
		}{
			{none, none, true}, {one, one, true}, {both, both, true}, {optional, optional, true},
			{one, both, true}, {both, two, true}, {one, two, false},
			{none, optional, true}, {optional, one, true}, {none, one, false},
			{none, both, false}, {optional, two, false},
		} {
			for _, pair := range [][2]*access.Secrets{{c.a, c.b}, {c.b, c.a}} {
				caller, listener := nodeOf(t, "A", false), nodeOf(t, "A", false)
				caller.Secrets, listener.Secrets = pair[0], pair[1]
				answer, called, answered := ask(t, caller, listener, caller.Hello())
				if !c.links {
					assert.T(t, errors.Is(called, ErrRefused), called)
					assert.T(t, errors.Is(called, ErrSecrets), called)
					assert.T(t, errors.Is(answered, ErrSecrets), answered)
					continue
				}
				assert.Equal(t, [2]error{}, [2]error{called, answered})
				assert.Equal(t, listener.ID, answer.Id)
				assert.Equal(t, listener.Secrets.IsChanging(), answer.SecretChanges)
			}
		}
	})
}

func TestRefusalKeepsItsCause(t *testing.T) {
	for sent, want := range map[error]bool{
		fmt.Errorf("in other words: %w", ErrSecrets):      true,
		fmt.Errorf("it is of the cluster %q", ErrSecrets): false,
	} {
		assert.Equal(t, want, errors.Is(refusalOf(encodeRefusal(sent)), ErrSecrets), sent)
	}
}
