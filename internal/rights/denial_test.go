package rights_test

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/rightstest"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/store"
)

func userWith(t *testing.T, rules string) *rights.User {
	t.Helper()
	u, err := rights.Parse("job", []byte(rules))
	assert.Equal(t, nil, err)
	return u
}

func TestDenialCoversAllBelow(t *testing.T) {
	long := "/" + strings.Repeat("*", store.MaxPath-2) + "y"
	for _, denial := range []string{"/app/keys", "/app/k*", "/*/keys", "/**keys", "/app"} {
		u := userWith(t, "write /**\nnone "+denial)
		may, rule := u.May(rights.Read, "/app/keys/old/tls")
		assert.T(t, !may && rule == &u.Rules[1], denial)
		assert.Equal(t, rights.Nowhere, u.Below("/app/keys"), denial)
	}

	may, _ := userWith(t, "read /**\nnone "+long).May(rights.Read, "/y/file")
	assert.T(t, !may)
	may, _ = userWith(t, "read /**\nnone /app/keys").May(rights.Read, "/app/keys2")
	assert.T(t, may)
}

// May agrees with the reference model. It never allows more than release 1.10.0 did with the same stored
// rules, where the last rule whose glob matched the path itself decided.
func TestDenialsOnlyTakeRightsAway(t *testing.T) {
	taken := 0
	modeltest.Run(t, 500, func(t *testing.T, seed uint64) {
		rules := rightstest.RandomRules(rand.New(rand.NewPCG(seed, 0)))
		u := userWith(t, rules)
		for _, path := range rightstest.Paths() {
			if path == "/" || ctl.Contains(path) {
				continue
			}
			before := ""
			for line := range strings.Lines(rules) {
				if words := strings.Fields(line); store.MustCompileGlob(words[1]).Match(path) {
					before = words[0]
				}
			}

			reads, _ := u.May(rights.Read, path)
			writes, _ := u.May(rights.Write, path)
			assert.Equal(t, rightstest.Rules(rules).MayRead(path), reads, path, rules)
			assert.Equal(t, rightstest.Rules(rules).May(path, "write"), writes, path, rules)
			assert.T(t, !writes || before == "write", path, rules)
			assert.T(t, !reads || before == "write" || before == "read", path, rules)
			if !reads && before == "read" {
				taken++
			}
		}
	})
	assert.T(t, taken > 0)
}
