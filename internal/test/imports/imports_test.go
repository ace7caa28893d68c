// Package imports_test checks the direction of imports, and that cmd has only programs for users.
// The rules are about the code that is built: tests may import any package.
package imports_test

import (
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// rule forbids some packages to import others, directly or through further packages. A pattern is
// the path of a package in the repository or the standard library. "a/..." matches a and all
// packages below it, and "..." matches all.
type rule struct {
	from   []string // the packages that the rule is about
	except []string // of these, the ones that are exempt
	never  []string // the packages that they must not import
	why    string
}

// forTests are the packages that only tests and developers' tools use.
var forTests = []string{
	"internal/test/...", "consensus/sim/...", "cmd/doozer/internal/testnode",
	"internal/api/apitest", "internal/past/pasttest", "internal/rights/rightstest", "proto/secure/securetest", "peer/doozertest",
}

// subcommandGroups are the packages with the subcommands of doozer.
var subcommandGroups = []string{
	"cmd/doozer/internal/files", "cmd/doozer/internal/bulk",
	"cmd/doozer/internal/coordination", "cmd/doozer/internal/admin",
}

var rules = []rule{
	{
		from:  []string{"web/...", "peer/internal/..."},
		never: []string{"server"},
		why:   "server is only for TCP; what requests have in common belongs in internal/api",
	},
	{
		from:  []string{"internal/api/..."},
		never: []string{"server/...", "web/...", "peer/..."},
		why:   "a request means the same however it arrives, and whichever node serves it",
	},
	{
		from:  []string{"server/...", "web/..."},
		never: []string{"peer/...", "consensus/..."},
		why:   "server and web reach a node only through api.Node, so they are tested without a cluster",
	},
	{
		from:  []string{"proto"},
		never: []string{"store/...", "consensus/..."},
		why:   "messages and connections do not depend on how a node keeps the tree or agrees on it",
	},
	{
		from:  []string{"store/..."},
		never: []string{"proto/...", "consensus/..."},
		why:   "the store applies a log, wherever that comes from: the members, a journal or a test",
	},
	{
		from:  []string{"consensus"},
		never: []string{"proto/...", "store/..."},
		why:   "consensus agrees on bytes and does no I/O, so the simulator can run it from a seed",
	},
	{
		from:  []string{"client/..."},
		never: []string{"server/...", "web/...", "peer/...", "consensus/..."},
		why:   "a program that uses the client must not link a node and its dependencies",
	},
	{
		from:  []string{"client/..."},
		never: []string{"internal/rights/..."},
		why:   "only nodes check secrets and rules; the names of the secrets' variables are in internal/text/secretenv",
	},
	{
		from:  []string{"internal/journaling/..."},
		never: []string{"server/...", "web/...", "peer/..."},
		why:   "the journal's writer is a process of its own, which also runs on machines without a node",
	},
	{
		from: []string{"internal/sys/...", "internal/text/..."},
		never: []string{
			"server/...", "web/...", "peer/...", "client/...", "consensus/...", "journal/...",
			"internal/api/...", "internal/past", "internal/journaling/...",
		},
		why: "these packages are small tools, which the parts of a node and the client must be able to import",
	},
	{
		from:  []string{"cmd/doozer/internal/..."},
		never: subcommandGroups,
		why:   "a change to one group of subcommands must not affect another; what they share belongs in subcmd",
	},
	{
		from:   []string{"..."},
		except: []string{"cmd/..."},
		never:  []string{"cmd/..."},
		why:    "cmd has the command lines; code that other packages need belongs in internal",
	},
	{
		from:   []string{"..."},
		except: forTests,
		never:  append([]string{"testing/..."}, forTests...),
		why:    "the programs and libraries for users must not contain code for tests",
	},
}

func TestDirectionOfImports(t *testing.T) {
	all := loadPackages(t)
	for _, r := range rules {
		for _, chain := range r.brokenBy(all) {
			t.Errorf("%s must not import %s\nchain: %s\nreason: %s",
				chain[0], chain[len(chain)-1], strings.Join(chain, " -> "), r.why)
		}
	}
}

// A rule about a folder that has moved would pass without checking anything.
func TestRulesNameExistingPackages(t *testing.T) {
	var known []string
	for name, p := range loadPackages(t) {
		known = append(append(known, name), p.imports...)
	}
	for _, r := range rules {
		for _, pattern := range slices.Concat(r.from, r.except, r.never) {
			if !slices.ContainsFunc(known, func(name string) bool { return matches(name, pattern) }) {
				t.Errorf("no package matches %q; want its present path in the rule %q", pattern, r.why)
			}
		}
	}
}

// `go install ./cmd/...` installs each main package in cmd. A program for users has a manual page.
func TestCmdHasOnlyProgramsForUsers(t *testing.T) {
	for name, p := range loadPackages(t) {
		if !p.isMain || !matches(name, "cmd/...") {
			continue
		}
		pages, err := filepath.Glob(filepath.Join(root, "internal/release/man", path.Base(name)+".[1-8]"))
		assert.Equal(t, nil, err)
		if len(pages) == 0 {
			t.Errorf("%s has no page in internal/release/man; want one, or a developers' tool in internal/test", name)
		}
	}
}

func TestBrokenRuleIsFound(t *testing.T) {
	all := packages{
		"web":         {imports: []string{"fmt", "web/page"}},
		"web/page":    {imports: []string{"internal/a", "server/part"}},
		"web/exempt":  {imports: []string{"server"}},
		"webhook":     {imports: []string{"server"}},
		"internal/a":  {imports: []string{"server"}},
		"server":      {},
		"server/part": {},
	}
	r := rule{from: []string{"web/..."}, except: []string{"web/exempt"}, never: []string{"server"}}
	assert.Equal(t, [][]string{
		{"web", "web/page", "internal/a", "server"},
		{"web/page", "internal/a", "server"},
	}, r.brokenBy(all))
}

// brokenBy returns a chain of imports for each package that breaks the rule.
func (r rule) brokenBy(all packages) (chains [][]string) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if !matches(name, r.from...) || matches(name, r.except...) {
			continue
		}
		if chain := all.shortestChain(name, r.never); chain != nil {
			chains = append(chains, chain)
		}
	}
	return chains
}
