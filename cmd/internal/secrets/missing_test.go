package secrets

import (
	"errors"
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
)

// errWrongSecret matches as the error of a client does whose secret was refused.
var errWrongSecret = fmt.Errorf("%w: %w", client.ErrPermission, client.ErrWrongSecret)

func TestMissing(t *testing.T) {
	const withSecret = "doozer:?ca=127.0.0.1:8046&sk=x"
	get, access := fmt.Errorf("get /db-access: %w", client.ErrPermission), errWrongSecret
	for _, c := range []struct {
		err          error
		addr, rw, ro string
		want         string
	}{
		{get, "", "", "", "DOOZER_RWSECRET is not set; DOOZER_USER or DOOZER_ROSECRET is enough for reads"},
		{get, "127.0.0.1", "", "ro", "DOOZER_RWSECRET is not set: DOOZER_ROSECRET only allows reads"},
		{get, withSecret, "", "", "sk in the address does not allow this"},
		{get, "", "rw", "", ""},
		{get, "", "rw", "ro", ""},
		{access, withSecret, "rw", "", "sk in the address is not a secret of this cluster"},
		{access, "", "rw", "ro", "DOOZER_RWSECRET is not a secret of this cluster"},
		{access, "", "", "ro", "DOOZER_ROSECRET is not a secret of this cluster"},
		{client.ErrNoEnt, "", "", "", ""},
		{errors.New("other"), "", "", "", ""},
		{get, "doozer:?ca=127.0.0.1:8046&sk=web:x", "", "", "sk in the address does not allow this"},
		{nil, "", "", "", ""},
	} {
		env := map[string]string{"DOOZER_RWSECRET": c.rw, "DOOZER_ROSECRET": c.ro}
		assert.Equal(t, c.want, missingSecretHint(c.err, c.addr, func(name string) string { return env[name] }), c)
	}
}

func TestMissingForUser(t *testing.T) {
	getenv := func(name string) string {
		return map[string]string{"DOOZER_USER": "web:x", "DOOZER_RWSECRET": "rw"}[name]
	}
	for err, want := range map[error]string{
		client.ErrPermission: `the rules of the user web decide; "doozer user list web" shows them to administrators`,
		errWrongSecret:       "DOOZER_USER names no user of this cluster, or has a wrong secret",
	} {
		assert.Equal(t, want, missingSecretHint(err, "127.0.0.1", getenv))
	}
}

func TestExplain(t *testing.T) {
	err := Explain(errWrongSecret, "doozer:?ca=127.0.0.1:8046&sk=x")
	assert.Equal(t, errWrongSecret.Error()+" (sk in the address is not a secret of this cluster)", err.Error())
	assert.T(t, errors.Is(err, client.ErrPermission))
}
