package cli

import (
	"errors"
	"flag"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/bmizerany/assert"
)

func programWithManual() *Program {
	hold := &Verb{Name: "hold", Brief: "take a lock", Flags: new(flag.FlagSet)}
	hold.Flags.String("max-wait", "", "give up")
	return &Program{
		Name: "prog", Flags: NewFlags(), Groups: []Group{{Verbs: []*Verb{hold}}},
		Manual: fstest.MapFS{
			"guide.md": {Data: []byte("# Guide\n## Time\nA [clock](target.md). <!-- promise: hidden -->\n" +
				"## Leases\nA lock has one.\n## Locking\nHow.\n")},
			"locks.md":         {Data: []byte("# Locks\n")},
			"old.md":           {Data: []byte("# Locks\n")},
			"commands/prog.md": {Data: []byte("# prog\ntake a lock\n")},
		},
		Moved:   map[string]string{"old.md": "locks.md#locks"},
		Outside: map[string]string{"NEWS.md": "# News\n## Fixes\nA crash.\n## Fixes\nA leak.\n"},
	}
}

func TestHelpSearches(t *testing.T) {
	p := programWithManual()
	for words, want := range map[string]string{
		"LOCK":        "hold doc/locks.md doc/guide.md#locking doc/guide.md#leases",
		"lease lock":  "doc/guide.md#leases",
		"guide clock": "doc/guide.md#time",
		"max_wait":    "hold",
		"leak":        "NEWS.md#fixes-1",
		"lock leak":   "",
		"lo":          "",
		"up":          "hold",
		"target":      "",
		"hidden":      "",
		"(*":          "",
		"":            "",
	} {
		var out strings.Builder
		err := p.Help(&out, []string{words})
		assert.T(t, errors.As(err, new(UsageError)), words, err)

		var names []string
		for _, m := range regexp.MustCompile(`(?m)^  (\S+)`).FindAllStringSubmatch(out.String(), -1) {
			names = append(names, m[1])
			assert.Equal(t, nil, p.Help(new(strings.Builder), m[1:]), m[1])
		}
		assert.Equal(t, want, strings.Join(names, " "), words)
	}
}

func TestHelpPrintsSecondSectionWithSameTitle(t *testing.T) {
	var out strings.Builder
	assert.Equal(t, nil, programWithManual().Help(&out, []string{"../NEWS.md#fixes-1"}))
	assert.Equal(t, "## Fixes\nA leak.\n", out.String())
}

func TestExactTitleOutranksMentions(t *testing.T) {
	q := parseQuery("tls", nil)
	mentions := strings.Repeat("TLS ", 100)
	assert.T(t, q.score(candidate{heading: "TLS"}) > q.score(candidate{heading: "Speed with TLS", text: mentions}))
}

func TestHeadingOutranksRunningText(t *testing.T) {
	q := parseQuery("change password", map[string]string{"password": "secret"})
	text := q.score(candidate{heading: "Databases", text: strings.Repeat("change the password ", 100)})
	for _, c := range []candidate{
		{heading: "A long heading about passwords and many other things", text: "changed"},
		{heading: "Secrets", text: "changing"},
	} {
		assert.T(t, q.score(c) > text, c)
	}
}

func TestKeywordsMatchOtherForms(t *testing.T) {
	for _, c := range []struct {
		typed, text string
		want        fit
	}{
		{"adding", "add", formFit},
		{"nodes", "node", formFit},
		{"rotate", "rotation", formFit},
		{"running", "runs", formFit},
		{"retry", "retries", formFit},
		{"watches", "watching", formFit},
		{"rollback", "roll back", formFit},
		{"back up", "backups", formFit},
		{"DOOZER_CLIENT_FILE", "$DOOZER_CLIENT_FILE", formFit},
		{"how do I lock?", "locks", formFit},
		{"can", "can", formFit},
		{"passwords", "secret", synonymFit},
		{"config", "configuration", prefixFit},
		{"cas", "cases", shortPrefixFit},
		{"ca", "can", noFit},
		{"along", "a long", noFit},
	} {
		for _, keyword := range parseQuery(c.typed, map[string]string{"password": "secret"}) {
			got, _, _ := keyword.search(splitWords(c.text))
			assert.Equal(t, c.want, got, c)
		}
	}
}

func TestSearchSaysWhatItOmits(t *testing.T) {
	found := []match{{Item{"a", "worse"}, 1}, {Item{"b", "better"}, 2}}
	assert.Equal(t, "All (1 of 2; more words narrow the search):\n  b  better\n\n", formatMatches("All", found, 1))
}

func TestExcerptShowsTheMatch(t *testing.T) {
	filler := strings.Repeat("something ", 20)
	assert.Equal(t, "... something something (TLS) something something ...",
		parseQuery("tls", nil).excerpt(filler+"(TLS) "+filler))
}

func TestSearchOrderAndExcerpts(t *testing.T) {
	p := programWithManual()
	p.Manual = fstest.MapFS{
		"a.md":     {Data: []byte("# Cases\nIn this case, or that one, **roll back** `/a/**`:\n\n    x | y\n")},
		"b.md":     {Data: []byte("# Writes\n| CAS | yes |\n")},
		"d.md":     {Data: []byte("# Jobs\nRun:\n\n```sh\ncrontab -e\n```\n")},
		"dev/c.md": {Data: []byte("# Design\n## CAS\nCAS\n")},
	}
	for words, want := range map[string]string{
		"cas":      `doc/b.md +CAS yes\n +doc/a.md .*\n +doc/dev/c.md#cas`,
		"crontab":  `doc/d.md +Run: crontab -e\n`,
		"rollback": `doc/a.md +\.\.\. that one, roll back /a/\*\*: x \| y\n`,
	} {
		var out strings.Builder
		assert.Equal(t, UsageError(""), p.Help(&out, []string{words}))
		assert.T(t, regexp.MustCompile(want).MatchString(out.String()), out.String())
	}
}
