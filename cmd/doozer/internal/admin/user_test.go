package admin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/proto"
)

// usersOf parses users such as "kim: @shop, read /a; @shop: none /a/b".
func usersOf(t *testing.T, text string) userSet {
	all := make(userSet)
	for file := range strings.SplitSeq(text, "; ") {
		name, lines, _ := strings.Cut(file, ": ")
		u, err := rights.Parse(name, []byte(strings.ReplaceAll(lines, ", ", "\n")))
		assert.Equal(t, nil, err)
		all[name] = u
	}
	return all
}

func TestFindLift(t *testing.T) {
	const groups = "; @shop: write /shop/**, none /shop/keys; @all: read /**; @keys: read /shop/keys/**"
	for _, c := range []struct {
		before, after string
		lifts         bool
	}{
		{"u: none /a/k", "u: none /a/k, read /a/**", true},
		{"u: none /a/k/**", "u: none /a/k/**, read /**/tls", true},
		{"u: read /a/**", "u: none /a/k, read /a/**", true},
		{"other: ", "u: none /a/k, read /a/**", true},
		{"u: none /a/k, read /a/**", "u: none /a/k, write /a/**", true},
		{"u: @shop", "u: @shop, @all", true},
		{"u: @shop", "u: @shop, read /**", true},
		{"u: groups add up, @shop, @all", "u: groups add up, @shop, @all, read /shop/**", true},

		{"u: read /a/**", "u: read /a/**, none /a/k", false},
		{"u: read /a/**, none /a/k", "u: read /a/**", false},
		{"u: none /a/k", "u: none /a/k, read /a/k/public", false},
		{"u: none /a/k", "u: none /a/k, read /a/key/**", false},
		{"u: none /a/k, read /a/**", "u: none /a/k, read /a/**, read /b/**", false},
		{"u: none /**", "u: none /**, write /*/own/**", false},
		{"u: @shop", "u: @all, @shop", false},
		{"u: @shop", "u: @shop, @keys", false},
		{"u: @shop", "u: ", false},
		{"u: @all, @shop", "u: @all", false},
		{"u: @shop", "u: groups add up, @shop, @all", false},
		{"u: @a; @a: none /k, read /k/a", "u: groups add up, @a, @b; @a: none /k, read /k/a; @b: write /**", false},
	} {
		lift := findLift(usersOf(t, c.before+groups), usersOf(t, c.after+groups), "u")
		assert.Equal(t, c.lifts, lift != "", c, lift)
	}
}

func TestFindLiftAtItsLimit(t *testing.T) {
	userWith := func(rule string, count int) userSet {
		text := "u: read /**"
		for i := range count {
			text += ", " + fmt.Sprintf(rule, i)
		}
		return usersOf(t, text)
	}
	before := usersOf(t, "u: read /**")
	assert.Equal(t, "", findLift(before, userWith("none /teams/team-%d/*/keys", rights.MaxRules-1), "u"))
	require.Contains(t, findLift(before, userWith("none /**/team-%d/**/keys", 30), "u"), "too many ways")
}

func TestWhichSecretIsNeeded(t *testing.T) {
	u := &rights.User{Name: "web", Secrets: []rights.Secret{{ID: "old"}, {ID: "new"}}}
	use := func(id string, firstMinutes, lastMinutes int64) proto.SecretUse {
		return proto.SecretUse{User: "web", ID: id, FirstMS: firstMinutes * 60_000, LastMS: lastMinutes * 60_000}
	}
	for what, c := range map[string]struct {
		uses []proto.SecretUse
		want [2]bool
	}{
		"a node is silent":    {nil, [2]bool{true, true}},
		"no client":           {[]proto.SecretUse{{User: "other", ID: "old"}}, [2]bool{false, false}},
		"the new one is lost": {[]proto.SecretUse{use("old", 900, 600)}, [2]bool{true, false}},
		"a clean switch":      {[]proto.SecretUse{use("old", 900, 2), use("new", 1, 0)}, [2]bool{false, true}},
		"old at another node": {[]proto.SecretUse{use("old", 900, 60), use("old", 900, 1), use("new", 5, 2)}, [2]bool{true, false}},
		"both at once":        {[]proto.SecretUse{use("old", 900, 0), use("new", 5, 0)}, [2]bool{true, true}},
		"a part of a fleet":   {[]proto.SecretUse{{User: "web", ID: "old", LastMS: 1e9, Open: 1}, use("new", 5, 0)}, [2]bool{true, true}},
		"a rolling switch":    {[]proto.SecretUse{use("old", 900, 1), use("new", 5, 0)}, [2]bool{false, true}},
	} {
		assert.Equal(t, c.want, [2]bool{whyNeeded(c.uses, u, 0) != "", whyNeeded(c.uses, u, 1) != ""}, what)
	}
}
