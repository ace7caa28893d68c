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
	"github.com/ha/doozer/store"
)

func randomMember(r *rand.Rand) rightstest.Member {
	m := rightstest.Member{InOrder: r.IntN(4) == 0}
	if r.IntN(3) == 0 {
		m.Own = rightstest.Rules(rightstest.RandomRules(r))
	}
	for range 2 + r.IntN(2) {
		m.Groups = append(m.Groups, rightstest.Rules(rightstest.RandomRules(r)))
	}
	return m
}

// filesOf returns the files of the user u and of its groups, for checkReading. The groups' names have the prefix.
func filesOf(m rightstest.Member, prefix string) (files []string) {
	user := "u:groups add up;"
	if m.InOrder {
		user = "u:"
	}
	for i, rules := range m.Groups {
		files, user = append(files, fmt.Sprint(prefix, i, ":", rules)), fmt.Sprint(user, prefix, i, ";")
	}
	return append(files, user+string(m.Own))
}

func userOf(t *testing.T, m rightstest.Member) *rights.User {
	byName := make(map[string]*rights.User)
	for _, file := range filesOf(m, "@g") {
		name, text, _ := strings.Cut(file, ":")
		u, err := rights.Parse(name, []byte(strings.ReplaceAll(text, ";", "\n")))
		assert.Equal(t, nil, err)
		byName[name] = u
	}
	byName["u"].JoinGroups(func(name string) *rights.User { return byName[name] })
	return byName["u"]
}

func plainPaths() []string {
	return slices.DeleteFunc(rightstest.Paths(), func(path string) bool { return path == "/" || ctl.Contains(path) })
}

// The decisions about files, directories and ranges agree with the model, whichever way the groups combine.
func TestGroupsAgreeWithModel(t *testing.T) {
	paths, extents, differing := plainPaths(), make(map[rights.Extent]int), 0
	modeltest.Run(t, 400, func(t *testing.T, seed uint64) {
		m := randomMember(rand.New(rand.NewPCG(seed, 0)))
		u, other := userOf(t, m), m
		other.InOrder = !m.InOrder
		for _, path := range paths {
			want, dir := m.Right(path), path[:max(strings.LastIndex(path, "/"), 1)]
			reads, _ := u.May(rights.Read, path)
			writes, _ := u.May(rights.Write, path)
			assert.Equal(t, [2]bool{want != "none", want == "write"}, [2]bool{reads, writes}, path, m)
			if want != other.Right(path) {
				differing++
			}

			wrong := rights.Everywhere
			if reads {
				wrong = rights.Nowhere
			}
			assert.T(t, u.DirectlyIn(store.Range{Dir: dir}) != wrong && (reads || !u.ListsAll(dir)), path, m)
			for above := dir; above != "/"; above = above[:max(strings.LastIndex(above, "/"), 1)] {
				extents[u.Below(above)]++
				assert.T(t, u.Below(above) != wrong, above, path, m)
				assert.T(t, writes && u.WritesBelow(above) || !writes && !u.MayDeleteRange(store.Range{Dir: above}), above, path, m)
			}
		}
	})
	assert.T(t, differing > 0 && len(extents) == 3, differing, extents)
}

func TestRangesOfGroupsThatAddUp(t *testing.T) {
	m := rightstest.Member{Groups: []rightstest.Rules{"read /etcd/a**", "write /etcd/b**\nread /app/**", "write /app/**"}}
	both := store.Range{Dir: "/etcd", From: "a", To: "c"}
	assert.Equal(t, rights.Everywhere, userOf(t, m).DirectlyIn(both))
	slices.Reverse(m.Groups)
	assert.T(t, userOf(t, m).MayDeleteRange(store.Range{Dir: "/app"}))

	m.Groups[0] = "none /etcd/ab\nnone /app"
	assert.Equal(t, rights.Somewhere, userOf(t, m).DirectlyIn(both))
	assert.Equal(t, rights.Nowhere, userOf(t, m).Below("/app"))
}

// A path is shielded if the user may not read it, but could without any denial.
func TestExposureOfGroupsAgreesWithModel(t *testing.T) {
	paths, outcomes := plainPaths(), make(map[bool]int)
	modeltest.Run(t, 200, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 0))
		m := randomMember(r)
		grants := ""
		for line := range strings.Lines(fmt.Sprintf("%s", append(m.Groups, m.Own))) {
			if line = strings.Trim(line, "[ ]"); !strings.HasPrefix(line, "none") {
				grants += line
			}
		}
		isShielded := func(path string) bool { return m.Right(path) == "none" && rightstest.Rules(grants).MayRead(path) }
		for range 20 {
			from, to := paths[r.IntN(len(paths))], paths[r.IntN(len(paths))]
			found := rights.FindExposure([]*rights.User{userOf(t, m)}, from, maps.All(map[string]string{from: to}))
			assert.Equal(t, isShielded(from) && !isShielded(to), found != nil, from, to, m)
			outcomes[found != nil]++
		}
	})
	assert.Equal(t, 2, len(outcomes))
}

// A watch ends whenever its user may read other files, also if the same rules only combine in another way.
func TestNoChangeOfGroupsIsMissed(t *testing.T) {
	outcomes := make(map[bool]int)
	modeltest.Run(t, 600, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 0))
		old := randomMember(r)
		now, prefix := old, "@g"
		switch last := len(old.Groups) - 1; r.IntN(4) {
		case 0:
			now.InOrder = !old.InOrder
		case 1:
			now.Groups = old.Groups[:last]
		case 2:
			now.Groups, now.Own = old.Groups[:last], old.Groups[last]+old.Own
		case 3:
			now.Groups, prefix = append([]rightstest.Rules{old.Groups[0] + old.Groups[1]}, old.Groups[2:]...), "@new"
		}

		after := filesOf(now, prefix)
		_, err := checkReading(t, "/d?/**", slices.Concat(after[:len(after)-1], filesOf(old, "@g")), after[len(after)-1])
		outcomes[err == nil]++
		for _, path := range plainPaths() {
			isWatched := strings.HasPrefix(path, "/d") && strings.Count(path, "/") > 1
			assert.T(t, err != nil || !isWatched || (old.Right(path) == "none") == (now.Right(path) == "none"), path, old, now)
		}
	})
	assert.Equal(t, 2, len(outcomes))
}

// The line that "doozer user" adds before a change of a group ends no watch.
func TestRecordOfAddingUpEndsNoWatch(t *testing.T) {
	before := []string{"@all:read /**", "@shop:write /shop/**;none /shop/keys", "u:@all;@shop;none /a;read /a/b"}
	_, err := checkReading(t, "/**", before, "u:groups add up;@all;@shop;none /a;read /a/b")
	assert.Equal(t, nil, err)
}
