package main

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/internal/cli"
)

// The first section that the search lists answers the question. If a change of a page fails this test, first look
// for a heading that has the words which a newcomer would type.
func TestHelpAnswersNewcomers(t *testing.T) {
	firstSection := regexp.MustCompile(`(?m)^Manual.*:\n  (?:doc/)?(\S+)`)
	p := newProgram()
	for question, answers := range map[string]string{
		"add a node":                "maintenance.md#add-members maintenance.md#add-a-spare",
		"how do I remove a server?": "maintenance.md#remove-members",
		"replace a node":            "maintenance.md#replace-a-machine",
		"change password":           "maintenance.md#replace-a-client-file maintenance.md#rotate-the-secrets-and-the-ca",
		"create a user":             "security.md security.md#permissions production.md#a-first-user",
		"roles":                     "security.md#groups",
		"how to back up":            "backup.md",
		"restore a backup":          "recover.md#restore-from-a-backup",
		"lost quorum":               "recover.md#quorum-is-lost",
		"disk died":                 "recover.md#a-disk-has-died",
		"certificate expired":       "recover.md#a-certificate-expires",
		"upgrading":                 "upgrade.md",
		"installation":              "install.md",
		"k8s":                       "kubernetes.md",
		"monitoring":                "operations.md",
		"leader election":           "guide-election.md",
		"fencing token":             "sessions.md#fencing-tokens",
		"compare and set":           "data-model.md#compare-and-set",
		"transactions":              "data-model.md#transactions",
		"health check":              "services.md#health-checks",
		"revert a change":           "undo.md",
		"python":                    "client/python/README.md",
		"javascript":                "client/typescript/README.md",
		"migrate from consul":       "moving.md moving.md#from-consul",
		"add a user":                "security.md security.md#permissions production.md#a-first-user",
		"watching":                  "data-model.md#watches",
		"my cluster is down":        "recover.md#find-your-case",
	} {
		var out strings.Builder
		err := p.Help(&out, []string{question})
		assert.T(t, errors.As(err, new(cli.UsageError)), question, err)
		found := firstSection.FindStringSubmatch(out.String())
		if found == nil || !slices.Contains(strings.Fields(answers), found[1]) {
			t.Errorf("doozer help %s does not begin with one of %s:\n%s", question, answers, &out)
		}
	}
}

// The tutorial is in the program from its second page on. It is the first of the manual's three parts.
func TestHelpListsTutorial(t *testing.T) {
	var tutorial, manual strings.Builder
	p := newProgram()
	assert.Equal(t, nil, errors.Join(p.Help(&tutorial, []string{"getting started"}), p.Help(&manual, []string{"manual"})))

	numbered := regexp.MustCompile(`(?m)^  (\S+) +(\d+)\. `)
	for _, list := range []string{tutorial.String(), manual.String()} {
		pages := numbered.FindAllStringSubmatch(list, -1)
		assert.Equal(t, 9, len(pages), list)
		assert.Equal(t, []string{"doc/data-model.md", "2"}, pages[0][1:])
		assert.Equal(t, []string{"doc/operations.md", "10"}, pages[8][1:])
	}
	parts := regexp.MustCompile(`(?m)^\S.*:$`).FindAllString(manual.String(), 3)
	assert.Equal(t, []string{"Read in this order:", "Tasks:", "Look-up:"}, parts)
}
