package rights

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/store"
)

func parse(t *testing.T, lines ...string) *User {
	t.Helper()
	u, err := Parse("deploy", []byte(strings.Join(lines, "\n")))
	assert.Equal(t, nil, err)
	return u
}

func TestLastRuleDecides(t *testing.T) {
	u := parse(t, "read /app/**", "write /app/web/**", "none /app/web/keys/**", "read /app/web/keys/public")
	for _, c := range []struct {
		path, rule  string
		read, write bool
	}{
		{"/app/x", "read /app/**", true, false},
		{"/app/web/x", "write /app/web/**", true, true},
		{"/app/web/keys/x", "none /app/web/keys/**", false, false},
		{"/app/web/keys/public", "read /app/web/keys/public", true, false},
		{"/app", "", false, false},
		{"/other", "", false, false},
	} {
		read, rule := u.May(Read, c.path)
		assert.Equal(t, c.read, read, c.path)
		if c.rule == "" {
			assert.Equal(t, (*Rule)(nil), rule, c.path)
		} else {
			assert.Equal(t, c.rule, rule.String())
		}
		write, same := u.May(Write, c.path)
		assert.Equal(t, c.write, write, c.path)
		assert.T(t, rule == same)
	}
}

func TestRightsInCtl(t *testing.T) {
	u := parse(t, "read /**", "write /app/**")
	reads := parse(t, "read /app/**")
	for _, c := range []struct {
		path              string
		is, ofReader, who Right // of u, of a client with the secret for reads, and of reads
	}{
		{ctl.Name, Read, Read, Read},
		{ctl.NodeFile("X", ctl.Addr), Read, Read, Read},
		{ctl.SlotFile("1"), Read, Read, Read},
		{ctl.Begun, Read, Read, Read},
		{ctl.Lost, Read, Read, Read},
		{ctl.Line, Read, Read, Read},
		{ctl.Above, Read, Read, Read},
		{ctl.LastingID, Read, Read, Read},
		{ctl.Planned, Read, Read, Read},
		{ctl.Journals, None, Read, None},
		{ctl.Err, None, Read, None},
		{ctl.Quotas + "/app", None, Read, None},
		{FilePath("deploy"), None, None, None},
		{ctl.Sessions + "/S", Write, Read, Read},
		{ctl.Ended + "/S", Read, Read, Read},
		{ctl.Backups + "/a", Read, Read, Read},
		{ctl.SessionLease("S"), Write, Read, None},
		{ctl.Links + "/app/lock", Write, Read, Read},
		{ctl.Links + "/other", Read, Read, None},
		{ctl.Links + ctl.Name, None, Read, None},
		{ctl.Links + ctl.Links + "/app/x", None, Read, None},
		{ctl.Links + ctl.Unhealthy + "/app/x", Write, Read, Read}, // the session of a service with a health check
		{ctl.Links + ctl.Unhealthy + "/other", Read, Read, None},
		{ctl.Links + ctl.Unhealthy + ctl.Name, None, Read, None},
		{ctl.Links + ctl.Drained + "/app/x", Write, Read, Read},
		{ctl.Links + ctl.Drained + ctl.Name, None, Read, None},
		{ctl.Drained + "/app/x", Write, Read, Read},
		{ctl.Drained + "/other", Read, Read, None},
		{ctl.Drained + ctl.Name, None, Read, None},
		{ctl.Unhealthy + "/app/x", Write, Read, Read},
		{ctl.Unhealthy + "/other", Read, Read, None},
		{ctl.Unhealthy + ctl.Name, None, Read, None},
	} {
		assert.Equal(t, c.is, rightOf(u, c.path), c.path)
		assert.Equal(t, c.ofReader, rightOf(Reader(), c.path), c.path)
		assert.Equal(t, c.who, rightOf(reads, c.path), c.path)
		assert.Equal(t, Write, rightOf(nil, c.path), c.path)
		assert.Equal(t, Write, rightOf(parse(t, "admin"), c.path), c.path)
		assert.Equal(t, None, rightOf(Nobody(), c.path), c.path)
	}
	assert.T(t, !u.Lists(ctl.Sessions+"/S"))
	assert.T(t, Reader().Lists(ctl.Sessions+"/S"))
}

func rightOf(u *User, path string) Right {
	for need := Write; need > None; need-- {
		if ok, _ := u.May(need, path); ok {
			return need
		}
	}
	return None
}

func TestWrites(t *testing.T) {
	assert.T(t, parse(t, "write /a").Writes())
	assert.T(t, parse(t, "admin").Writes())
	assert.T(t, (*User)(nil).Writes())
	assert.T(t, !parse(t, "read /**").Writes())
	assert.T(t, !parse(t, "write /a/**", "read /**").Writes())
	assert.T(t, !Reader().Writes())
	assert.T(t, !Nobody().Writes())
}

// TestBelow compares Below, ListsAll and MaySearch with a look at each path, for random rules.
func TestBelow(t *testing.T) {
	paths := testPaths()
	var found [3]int
	modeltest.Run(t, 300, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 0))
		u := randomUser(t, r)
		if seed == 0 {
			u = Reader()
		}

		for dir, below := range paths {
			shown, entries, visible := 0, make(map[string]bool), make(map[string]bool)
			for _, path := range below {
				name, _, _ := strings.Cut(strings.TrimPrefix(path, strings.TrimSuffix(dir, "/")+"/"), "/")
				entries[name] = true
				if u.Lists(path) {
					shown++
					visible[name] = true
				}
			}

			extent := u.Below(dir)
			found[extent]++
			about := fmt.Sprintf("seed %d: %s\n%s", seed, dir, u.Text())
			assert.T(t, extent != Nowhere || shown == 0, about)
			assert.T(t, extent != Everywhere || shown == len(below), about)
			assert.T(t, !u.ListsAll(dir) || len(visible) == len(entries), about)
			for _, glob := range []string{
				dir,
				strings.TrimSuffix(dir, "/") + "/*",
				strings.TrimSuffix(dir, "/") + "/**",
			} {
				g, err := store.CompileGlob(glob)
				assert.Equal(t, nil, err)
				finds := false
				for _, path := range below {
					finds = finds || g.Match(path) && u.Lists(path)
				}
				assert.T(t, !finds || u.MaySearch(g), glob, about)
			}
		}
	})
	assert.T(t, min(found[Nowhere], found[Somewhere], found[Everywhere]) > 300, found)
}

// TestExtentsAreExact checks that Below tells the common cases apart, so that whole directories
// need no look at each file.
func TestExtentsAreExact(t *testing.T) {
	u := parse(t, "read /app/**", "none /app/keys/**", "read /one/file")
	for dir, want := range map[string]Extent{
		"/":           Somewhere,
		"/app":        Somewhere,
		"/app/x":      Everywhere,
		"/app/keys":   Nowhere,
		"/app/keys/x": Nowhere,
		"/other":      Nowhere,
		"/one":        Somewhere,
		"/one/file":   Nowhere,
		ctl.Dir:       Somewhere,
		ctl.Nodes:     Everywhere,
		ctl.Recovery:  Somewhere,
		ctl.Saved:     Nowhere,
		ctl.Users:     Nowhere,
		ctl.Sessions:  Nowhere,
	} {
		assert.Equal(t, want, u.Below(dir), dir)
	}

	assert.T(t, parse(t, "read /**").ListsAll("/"))
	assert.T(t, !u.ListsAll("/"))
	for glob, want := range map[string]bool{
		"/app/**":        true,
		"/**":            true,
		"/other/**":      false,
		"/other":         false,
		"/one/file":      true,
		"/app":           true,
		"/app/keys/*":    false,
		"/other/x*":      false,
		"/oth*":          true,
		ctl.Users + "/*": false,
	} {
		g, err := store.CompileGlob(glob)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, u.MaySearch(g), glob)
	}
}

// testPaths returns the files below each of some directories.
func testPaths() map[string][]string {
	names := []string{"a", "b", "ab"}
	files := []string{ctl.ID, ctl.Err, ctl.NodeFile("N", ctl.Addr), FilePath("x"), ctl.Sessions + "/S",
		ctl.SessionLease("S"), ctl.Links + "/a/b",
		ctl.Links + "/b", ctl.Unhealthy + "/a/b", ctl.Links + ctl.Unhealthy + "/a/b", ctl.Ended + "/S",
		ctl.Drained + "/a/b", ctl.Links + ctl.Drained + "/a/b",
		ctl.Begun, ctl.Journals}
	for _, x := range names {
		for _, y := range names {
			for _, z := range names {
				files = append(files, "/"+x+"/"+y+"/"+z)
			}
		}
		files = append(files, "/"+x+"x", "/"+x+"/file")
	}

	dirs := make(map[string][]string)
	for _, path := range files {
		for i := len(path) - 1; i >= 0; i-- {
			if path[i] == '/' {
				dir := path[:max(i, 1)]
				dirs[dir] = append(dirs[dir], path)
			}
		}
	}
	return dirs
}

func randomUser(t *testing.T, r *rand.Rand) *User {
	u := &User{Name: "u"}
	parts := []string{"a", "b", "ab", "*", "?", "**", "a*", "**b"}
	for range r.IntN(5) {
		glob := ""
		for range 1 + r.IntN(3) {
			glob += "/" + parts[r.IntN(len(parts))]
		}
		rule, err := NewRule(Right(r.IntN(3)), glob)
		assert.Equal(t, nil, err)
		u.Rules = append(u.Rules, rule)
	}

	if n := r.IntN(len(u.Rules) + 1); n < len(u.Rules) { // the first ones are those of two groups
		u.joined = []*User{{Rules: u.Rules[:n/2]}, {Rules: u.Rules[n/2 : n]}}
		u.Rules, u.AddsUp = u.Rules[n:], r.IntN(2) == 0
	}
	return u
}

func TestFile(t *testing.T) {
	s, err := NewSecret("1", strings.Repeat("x", MinSecret))
	assert.Equal(t, nil, err)
	assert.T(t, s.Matches([]byte(strings.Repeat("x", MinSecret))))
	assert.T(t, !s.Matches([]byte(strings.Repeat("x", MinSecret+1))))
	assert.T(t, !s.Matches(nil))
	text := "admin\n" + s.String() + "\nread /a/**\nnone /a/b\n"
	u := parse(t, text)
	assert.Equal(t, text, string(u.Text()))
	assert.Equal(t, []Secret{s}, u.Secrets)
	assert.T(t, parse(t, "", " read /a ", "").Admin == false)
}

func TestWrongFiles(t *testing.T) {
	s, err := NewSecret("1", strings.Repeat("x", MinSecret))
	assert.Equal(t, nil, err)
	for text, want := range map[string]string{
		"reads /a":                       `line 1: "reads" is not admin, monitor, secret, read, write or none`,
		"read":                           "line 1: ",
		"\nread a":                       "line 2: ",
		"read /ctl/**":                   "line 1: /ctl/** matches no file to which rules apply",
		"admin yes":                      `line 1: unexpected "yes" after the word admin`,
		"secret 1 ab":                    "line 1: a secret has an id, a salt and a hash, and not 2 parts",
		"secret 1 ab cd":                 "line 1: the salt: got 1 bytes, expected 16",
		"secret a:b ab cd":               `line 1: "a:b" is not a valid id for a secret`,
		s.String() + "\n" + s.String():   "both secrets have the same id",
		strings.Repeat("read /a\n", 101): "101 rules, at most 100 are allowed",
	} {
		_, err := Parse("u", []byte(text))
		assert.T(t, err != nil && strings.HasPrefix(err.Error(), want), text, err)
	}

	for _, name := range []string{"", "a:b", "a@b", "a/b", "ä", strings.Repeat("x", maxName+1)} {
		_, err := Parse(name, nil)
		assert.T(t, err != nil, name)
	}
	_, err = NewSecret("1", "short")
	assert.T(t, err != nil)
}

// TestRightsForRanges checks that a user may use the ranges in which its rules allow all files,
// although it may not use the whole directory.
func TestRightsForRanges(t *testing.T) {
	u := parse(t, "read /etcd/**", "write /etcd/.app.**", "none /etcd/.key**")
	for _, c := range []struct {
		from, to    string
		read, write Extent
	}{
		{".app.+", ".app0", Everywhere, Everywhere},
		{".app.a", ".app.b", Everywhere, Everywhere},
		{".app", ".app0", Everywhere, Somewhere},
		{".app.a", "", Somewhere, Somewhere},
		{".b", ".c", Everywhere, Nowhere},
		{".key", ".kez", Nowhere, Nowhere},
		{"", "", Somewhere, Somewhere},
	} {
		in := store.Range{Dir: "/etcd", From: c.from, To: c.to}
		assert.Equal(t, c.read, u.extentIn(Read, in), c)
		assert.Equal(t, c.write, u.extentIn(Write, in), c)
	}
}
