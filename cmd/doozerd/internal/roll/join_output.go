package roll

import (
	"regexp"
	"slices"
	"strings"

	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/text/textfile"
)

// "doozerd join" reports only in sentences, which this file parses. A host can have another release than
// the roll, so the sentences must not change. TestRollReadsJoin in cmd/doozerd checks that.

// joinResult is what "doozerd join" has done on a machine, or would do in a dry run.
type joinResult struct {
	files    []string // the files that join writes
	changes  []change
	pending  []string // the settings and files that have changed since the service started
	due      string   // what the service needs to apply the changes: restart, reload or ""
	warnings []string

	// namesReport is true if join has printed whether the backup reports to the cluster. It is false if
	// the preview has not run, as when sudo refuses it.
	namesReport bool
	reportsAs   string // the backup's name in the cluster; "": none
}

// change is a setting, a secret or a CA that a join changes.
type change struct {
	name      string
	text      string // the description, which includes the name but no secret
	isSetting bool
	removes   bool // the machine loses a setting, or a part of a list
}

var (
	wroteLine   = regexp.MustCompile(`^The .* is installed in .*: wrote (.*)\.$`)
	pendingLine = regexp.MustCompile(`^Changed since it started: (.*?)\. `)
	settingLine = regexp.MustCompile(`^\S+: (.*) \(was (.*)\)$`)
	reportLine  = regexp.MustCompile(`^It (?:does not report|reports to ` + ctl.Backups + `/(.*))\.$`)
	warningLine = regexp.MustCompile(`^(?:doozerd: warning: |time=\S+ level=WARN msg=)(.*)|^(These settings are not in .*)`)

	// limitWarning matches join's warning that max-bytes is too low for the tree. parseJoin drops that
	// warning: the tree's size in it differs on each run, and the roll has its own (see lowersLimit).
	limitWarning = regexp.MustCompile(`max-bytes is \d+ bytes, and the tree`)
)

// parseJoin parses the standard output and standard error of "doozerd join".
func parseJoin(text string) (j joinResult) {
	for _, line := range textfile.Lines(text) {
		if text, ok := strings.CutPrefix(line, "- "); ok {
			j.changes = append(j.changes, parseChange(text))
		} else if found := wroteLine.FindStringSubmatch(line); found != nil {
			j.files = textfile.List(found[1])
		} else if found := pendingLine.FindStringSubmatch(line); found != nil {
			j.pending = textfile.List(found[1])
		} else if found := reportLine.FindStringSubmatch(line); found != nil {
			j.namesReport, j.reportsAs = true, found[1]
		} else if found := warningLine.FindStringSubmatch(line); found != nil && !limitWarning.MatchString(line) {
			j.warnings = append(j.warnings, found[1]+found[2])
		}

		if strings.HasSuffix(line, "A restart is needed.") {
			j.due = restart
		} else if strings.HasSuffix(line, "A reload or a restart is needed.") {
			j.due = reload
		}
	}
	return j
}

func parseChange(text string) change {
	name, how, _ := strings.Cut(text, ": ")
	found := settingLine.FindStringSubmatch(text)
	if found == nil { // Dropping an _OLD secret is the normal end of a rotation, so it does not count as a removal.
		return change{name: name, text: text, removes: how == "removed" && !strings.HasSuffix(name, "_OLD")}
	}

	next, old := found[1], found[2]
	c := change{name: name, text: text, isSetting: true, removes: next == "removed"}
	if row := settings.NodeRow(name); row.Has(settings.IsList) && !row.Has(settings.Required) && old != "not set" {
		c.removes = slices.ContainsFunc(textfile.List(old), func(item string) bool {
			return !slices.Contains(textfile.List(next), item)
		})
	}
	return c
}

// parseRelease reads the output of "doozerd -v", which can follow the greeting of a login.
func parseRelease(text string) string {
	text = strings.TrimSpace(text)
	if words := strings.Fields(text[strings.LastIndex(text, "\n")+1:]); len(words) > 1 {
		return words[1]
	}
	return ""
}
