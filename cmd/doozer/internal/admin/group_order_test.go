package admin

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/rightstest"
	"github.com/ha/doozer/internal/test/kit/modeltest"
)

// modelGlobs are the globs of the model's rules, and modelPaths has a path for each way in which they overlap.
var (
	modelGlobs = []string{"/**", "/a/**", "/a/b/**", "/*/b", "/b/*", "/a", "/a/b"}
	modelPaths = strings.Fields("/a /b /x /a/b /a/x /b/b /b/x /x/b /x/x /a/b/x /a/x/x /b/b/x /b/x/x /x/b/x /x/x/x")
)

// team is the reference model of some users and groups. It knows nothing of their files.
type team struct {
	rules      map[string]rightstest.Rules // by the name of a user or group
	groups     map[string][]string         // by the name of a user
	keepsOrder map[string]bool
}

func (m team) rightsOf(user string, inOrder bool) (byPath []string) {
	member := rightstest.Member{Own: m.rules[user], InOrder: inOrder}
	for _, group := range m.groups[user] {
		member.Groups = append(member.Groups, m.rules[group])
	}
	for _, path := range modelPaths {
		byPath = append(byPath, member.Right(path))
	}
	return byPath
}

// settle lets each user's groups add up for good as soon as that makes no difference.
func (m team) settle() {
	for user := range m.groups {
		m.keepsOrder[user] = m.keepsOrder[user] && !slices.Equal(m.rightsOf(user, true), m.rightsOf(user, false))
	}
}

// storedRights returns what a node allows by the stored files.
func storedRights(all userSet, user string) (byPath []string) {
	u := all.joined(user)
	for _, path := range modelPaths {
		right := "none"
		for _, need := range []rights.Right{rights.Read, rights.Write} {
			if ok, _ := u.May(need, path); ok {
				right = need.String()
			}
		}
		byPath = append(byPath, right)
	}
	return byPath
}

// storeFiles writes users or groups as text, and reads them again.
func storeFiles(t *testing.T, all userSet, files ...*rights.User) {
	for _, u := range files {
		stored, err := rights.Parse(u.Name, u.Text())
		assert.Equal(t, nil, err)
		all[u.Name] = stored
	}
}

// drawFile gives a user or group of the model new rules, or other groups. It returns the file in the old format.
func (m team) drawFile(t *testing.T, r *rand.Rand, name string) *rights.User {
	if rights.IsGroup(name) || r.IntN(4) == 0 {
		m.rules[name] = ""
		for range r.IntN(3) {
			right := []string{"none", "read", "write"}[r.IntN(3)]
			m.rules[name] += rightstest.Rules(right + " " + modelGlobs[r.IntN(len(modelGlobs))] + "\n")
		}
	}
	if !rights.IsGroup(name) {
		m.groups[name] = nil
		for _, i := range r.Perm(3)[r.IntN(3):] {
			m.groups[name] = append(m.groups[name], fmt.Sprint("@", i))
		}
	}
	u, err := rights.Parse(name, []byte(strings.Join(m.groups[name], "\n")+"\n"+string(m.rules[name])))
	assert.Equal(t, nil, err)
	return u
}

// checkEffects requires that a plan names each kind of change that a user's permissions undergo, and only true ones.
func checkEffects(t *testing.T, p conversion, user string, before, after []string) {
	want, got := make(map[string]bool), make(map[string]bool)
	for i := range modelPaths {
		if before[i] != after[i] {
			want[before[i]+" "+after[i]] = true
		}
	}
	for _, e := range p.effects {
		if e.User == user {
			i := slices.Index(modelPaths, e.Path)
			assert.Equal(t, [2]string{before[i], after[i]}, [2]string{e.Before.Right, e.After.Right}, e)
			got[e.Before.Right+" "+e.After.Right] = true
		}
	}
	assert.Equal(t, want, got, user)
}

// A cluster begins with the files of release 1.11.0, is changed and upgraded user by user, and is downgraded.
func TestUpgradeOfGroupsAgreesWithModel(t *testing.T) {
	names, users := []string{"@0", "@1", "@2", "ann", "kim"}, []string{"ann", "kim"}
	upgraded, marks := 0, 0
	modeltest.Run(t, 100, func(t *testing.T, seed uint64) {
		r, all := rand.New(rand.NewPCG(seed, 0)), make(userSet)
		m := team{make(map[string]rightstest.Rules), make(map[string][]string), map[string]bool{"ann": true, "kim": true}}
		for _, name := range names {
			all[name] = m.drawFile(t, r, name)
		}
		for _, user := range users {
			assert.Equal(t, m.rightsOf(user, true), storedRights(all, user), "the upgrade of the nodes has changed", user)
		}
		m.settle()

		for range 8 {
			if name := names[r.IntN(len(names))]; !rights.IsGroup(name) && r.IntN(3) == 0 {
				p := planUpgrade(all, []string{name})
				checkEffects(t, p, name, m.rightsOf(name, m.keepsOrder[name]), m.rightsOf(name, false))
				storeFiles(t, all, p.files...)
				m.keepsOrder[name], upgraded = false, upgraded+len(p.files)
			} else {
				u := m.drawFile(t, r, name)
				u.AddsUp = all[name].AddsUp
				after, _, marked := all.withAddingUp([]*rights.User{u})
				for _, user := range slices.DeleteFunc(marked, func(user string) bool { return user == name }) {
					before := storedRights(all, user)
					storeFiles(t, all, after[user])
					assert.Equal(t, before, storedRights(all, user), "the record alone has changed", user)
					marks++
				}
				storeFiles(t, all, after[name])
			}

			m.settle()
			for _, user := range users {
				assert.Equal(t, m.rightsOf(user, m.keepsOrder[user]), storedRights(all, user), user, m)
				assert.Equal(t, m.keepsOrder[user], newOrderCheck(all).keepsOrder(user), user, m)
				if !all[user].NeedsNewFormat() {
					assert.Equal(t, m.rightsOf(user, true), storedRights(all, user), "an old node decides otherwise", user)
				}
			}
		}

		p := planDowngrade(all)
		storeFiles(t, all, p.files...)
		assert.T(t, !slices.ContainsFunc(slices.Collect(maps.Values(all)), (*rights.User).NeedsNewFormat))
		for _, user := range users {
			checkEffects(t, p, user, m.rightsOf(user, m.keepsOrder[user]), m.rightsOf(user, true))
		}
	})
	assert.T(t, upgraded > 0 && marks > 0, upgraded, marks)
}

// A membership with a TTL can hide a difference, which then appears without a command.
func TestOrderCountsAfterTheEndOfAMembership(t *testing.T) {
	const groups = "; @w: write /a; @r: read /a; @t: write /**"
	const masked = "u: @w, @r, @t until 2030-01-31T18:00:00Z"
	p := planUpgrade(usersOf(t, masked+groups), []string{"u"})
	assert.Equal(t, 1, len(p.effects))
	assert.Equal(t, `read becomes write for files such as /a: "write /a" of @w decides instead of "read /a" of @r, after the end of @t`,
		p.effects[0].Text)

	_, _, marked := usersOf(t, "u: @w"+groups).withAddingUp([]*rights.User{usersOf(t, masked)["u"]})
	assert.Equal(t, []string{"u"}, marked)
}
