package rights_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/rightstest"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/require"
)

func TestFindExposure(t *testing.T) {
	const keys = "read /app/**\nnone /app/keys\n"
	for _, c := range []struct{ rules, root, from, to, want string }{
		{keys, "/app/keys", "/app/keys/tls", "/app/secrets/tls", "could read /app/secrets/tls"},
		{keys, "/app/keys/tls", "/app/keys/tls", "/app/tls", "deny the new path too"},
		{keys, "/", "/app/keys/tls", "/app/copy/app/keys/tls", "could read"},
		{keys, "/app", "/app/keys/tls", "/tmp/keys/tls", `none '/tmp/keys'" and then`},
		{"read /app/**\nnone /app/keys/**", "/app/keys", "/app/keys/a/tls", "/vault/a/tls", `read '/vault/**'"`},
		{keys, "/app/keys/tls", "/app/keys/tls", "/tmp/tls", `none '/tmp/tls*'" and then`},
		{keys + "none /tmp", "/app", "/app/keys/tls", "/tmp/keys/tls", "a later move"},
		{"none /**\n" + keys, "/app", "/app/keys/tls", "/tmp/keys/tls", "a later move"},

		{keys + "read /tmp/**\nnone /tmp/keys", "/app", "/app/keys/tls", "/tmp/keys/tls", ""},
		{keys + "none /app/safe/**", "/app/keys", "/app/keys/tls", "/app/safe/tls", ""},
		{keys + "read /app/keys/ca", "/app/keys", "/app/keys/ca", "/app/public/ca", ""},
		{keys, "/app", "/app/port", "/tmp/port", ""},
		{keys, "/staging", "/staging/port", "/app/port", ""},
		{"none /**\n" + keys, "/staging", "/staging/port", "/app/port", ""},
		{"none /staging\n" + keys, "/staging", "/staging/port", "/app/port", ""},
		{"admin\n" + keys, "/app", "/app/keys/tls", "/tmp/keys/tls", ""},
	} {
		found := rights.FindExposure([]*rights.User{userWith(t, c.rules)}, c.root, maps.All(map[string]string{c.from: c.to}))
		if assert.Equal(t, c.want != "", found != nil, c); found != nil {
			require.Contains(t, found.Error(), c.want)
		}
	}
}

// isShielded is the reference model: the user may not read the path, but could without its denials.
func isShielded(rules, path string) bool {
	grants := slices.DeleteFunc(strings.Split(rules, "\n"), func(line string) bool { return strings.HasPrefix(line, "none") })
	return !rightstest.Rules(rules).MayRead(path) && rightstest.Rules(strings.Join(grants, "\n")).MayRead(path)
}

func TestExposureAgreesWithModel(t *testing.T) {
	paths := slices.DeleteFunc(rightstest.Paths(), func(path string) bool { return path == "/" || ctl.Contains(path) })
	outcomes := make(map[bool]int)
	modeltest.Run(t, 300, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		ofGroup := rightstest.RandomRules(random)
		var users []*rights.User
		var texts []string
		for range 3 {
			own := rightstest.RandomRules(random)
			u := userWith(t, "@all\n"+own)
			u.JoinGroups(func(string) *rights.User { return userWith(t, ofGroup) })
			users, texts = append(users, u), append(texts, ofGroup+"\n"+own)
		}

		for range 20 {
			root, target := paths[random.IntN(len(paths))], paths[random.IntN(len(paths))]
			files, want := make(map[string]string), false
			for _, from := range paths {
				if rest, ok := strings.CutPrefix(from+"/", root+"/"); ok && random.IntN(3) > 0 {
					to := strings.TrimSuffix(target+"/"+rest, "/")
					files[from] = to
					want = want || slices.ContainsFunc(texts, func(rules string) bool {
						return isShielded(rules, from) && !isShielded(rules, to)
					})
				}
			}
			assert.Equal(t, want, rights.FindExposure(users, root, maps.All(files)) != nil, texts, files)
			outcomes[want]++
		}
	})
	assert.Equal(t, 2, len(outcomes))
}

func TestExposureOfAFleetTakesOnePass(t *testing.T) {
	var users []*rights.User
	for i := range 100 {
		users = append(users, userWith(t, fmt.Sprintf("read /app/**\nnone /app/*/keys\nwrite /hosts/%d/**", i)))
	}
	passes := 0
	found := rights.FindExposure(users, "/app/v1", func(yield func(from, to string) bool) {
		passes++
		yield("/app/v1/keys/tls", "/app/v2/keys/tls")
	})
	assert.T(t, found == nil, found)
	assert.Equal(t, 2, passes) // the first one finds the target
}
