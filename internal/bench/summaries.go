package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// The columns of the appendix that summaries read, apart from etcd's in the table "failover".
const (
	doozerColumn  = "Doozer"
	gatewayColumn = doozerColumn + withEtcdClient
	etcdColumn    = "etcd"
)

// headlineAilment stands for a sick member in the chart.
const headlineAilment = "stalls"

// summary is a short table that is derived from the appendix.
type summary struct {
	page, marker string
	derive       func(published) string
}

// summaries returns those whose page is given.
func (b *bench) summaries() []summary {
	return slices.DeleteFunc([]summary{
		{b.out, everydaySection, published.everydaySummary},
		{b.out, secureSection, published.secureSummary},
		{b.out, failoverSection, published.failoverSummary},
		{b.readme, "figures", published.headline},
	}, func(s summary) bool { return s.page == "" })
}

// commitSuffix matches the commit after a release's number. Only the appendix has it.
var commitSuffix = regexp.MustCompile(` \(commit \w+\)|\+\d+\.g[^\s,]+`)

// summaryFooter returns the line below a summary. It repeats a warning of the full table.
func (p published) summaryFooter(name string) string {
	text := "\n" + commitSuffix.ReplaceAllString(p.footer(name), "")
	if strings.Contains(p.between(name), busyWarning) {
		text += " The appendix says of at least one part: " + busyWarning
	}
	return text + "\n"
}

// secureRows returns some rows of the secure cluster.
func (p published) secureRows(rows ...string) (text string) {
	for _, name := range rows {
		row := p.findRow(secureSection, secureTitle, name)
		text += formatRow(name, row.figures(doozerColumn), row.figures(gatewayColumn), row.figures(etcdColumn))
	}
	return text
}

func (p published) secureSummary() string {
	return formatHeader(secureTitle, doozerColumn, gatewayColumn, etcdColumn) +
		p.secureRows(someWritesRow, loneWriteMicrosRow, "a sequential write, p99, µs",
			someReadsRow, "a sequential read, median, µs", "a sequential read, p99, µs", writePause, readPause) +
		p.summaryFooter(secureSection)
}

// everydaySummary has the chosen jobs of all three tables, and each job in which etcd is faster.
func (p published) everydaySummary() string {
	columns := everydayColumns("", doozerColumn, etcdColumn)
	ours, theirs, ratio := columns[timeColumn], columns[timeColumn+1], columns[timeColumn+ratioOffset]
	servers, programs := columns[serversColumn+ratioOffset], columns[programsColumn+ratioOffset]
	text, footers := formatHeader(secureTitle, ours, theirs, ratio, servers, programs), ""
	for _, e := range everydayTables() {
		for _, title := range e.titles {
			heading := "**" + title + ":** "
			for _, j := range e.jobs {
				row := p.findRow(e.name, title, j.row())
				isBehind := row.number(ratio) < 1
				if len(row) == 0 || !isBehind && !j.isSummarized {
					continue
				}
				if isBehind {
					row[ratio] = "**" + row[ratio] + "**"
				}
				text += formatRow(heading+j.row(), row[ours], row[theirs], row[ratio], row[servers], row[programs])
				heading = ""
			}
		}
		footers += p.summaryFooter(e.name)
	}
	return text + footers
}

// doozerLanguages returns Doozer's columns in the table "failover".
func doozerLanguages() (columns []string) {
	for _, language := range clientLanguages() {
		columns = append(columns, languageColumn(doozerColumn, language))
	}
	return columns
}

// failoverSummary has two rows for each failure, the worst figures of the other parts, the locks
// after a common start, and a sentence about the rolling restart.
func (p published) failoverSummary() string {
	columns := append(doozerLanguages(), failedFollower, failedLeader)
	text := formatHeader(append([]string{"a member"}, columns...)...)
	addRow := func(label string, figure func(column string) string) {
		cells := []string{label}
		for _, column := range columns {
			cells = append(cells, figure(column))
		}
		text += formatRow(cells...)
	}
	copyRow := func(label, row string) {
		addRow(label, func(column string) string { return p.findRow(failoverSection, onsetTitle, row).figures(column) })
	}
	for _, a := range failures() {
		copyRow("**"+a.label+":** the slowest call, ms", a.slowestCallRow())
		copyRow("most failed calls", a.failedCallsRow())
	}
	addWorst := func(label, title string, rowOf func(ailment) string) {
		addRow(label, func(column string) string { return p.worstFailure(title, rowOf, column) })
	}
	addWorst("**in any of these:** most writes that happened twice", onsetTitle, ailment.twiceRow)
	addWorst("the slowest lock with its release, ms", onsetTitle, ailment.slowestLockRow)
	addWorst("most failed or lost locks", onsetTitle, ailment.lostLocksRow)
	addWorst("longest time until an idle watch is current, ms", idleTitle, ailment.idleWatchRow)
	addWorst("**in any of these, behind HAProxy:** the slowest call, ms", balancerTitle, ailment.slowestCallRow)
	addWorst("most failed calls", balancerTitle, ailment.failedCallsRow)
	addWorst("most failed or lost locks", balancerTitle, ailment.lostLocksRow)
	addWorst("longest time until an idle watch is current, ms", idleBalancerTitle, ailment.idleWatchRow)
	copyRow("**is frozen just after all programs start:** most failed or lost locks", failureAfterCommonStart().lostLocksRow())
	text += fmt.Sprintf("\nFive minutes after a rolling restart, each member has at least %s of %d clients again.\n",
		p.findRow(failoverSection, rebalanceTitle, fewestRow).figures(doozerColumn), rebalanceClients)
	return text + p.summaryFooter(failoverSection)
}

// worstFailure returns the greatest figure of all failures in some columns of the part with a title.
func (p published) worstFailure(title string, rowOf func(ailment) string, columns ...string) string {
	worst := 0.0
	for _, a := range failures() {
		row := p.findRow(failoverSection, title, rowOf(a))
		for _, column := range columns {
			if row.figures(column) == "-" {
				return "-"
			}
			worst = max(worst, row.number(column))
		}
	}
	return formatFigure(worst)
}

// headline returns the README's table. Each label has all that a reader needs to know of its row.
func (p published) headline() string {
	killed := p.findRow(failoverSection, onsetTitle, ailment{name: killedMember}.slowestCallRow())
	text := formatHeader("three nodes on one machine, with each system's own client", doozerColumn, etcdColumn) +
		formatRow("the slowest call in Go when a node is killed (in etcd, the leader), ms",
			killed.figures(languageColumn(doozerColumn, "Go")), killed.figures(failedLeader))
	columns := everydayColumns("Go", doozerColumn, etcdColumn)
	change := p.findRow(everydaySection, columns[0], fleetChangeJob().row())
	text += formatRow("the time until a change has reached 1,000 watching programs, with TLS, ms",
		change.figures(columns[timeColumn]), change.figures(columns[timeColumn+1]))
	for _, r := range []struct{ label, row string }{
		{"durable writes of 64 bytes per second, 64 concurrent, with TLS", someWritesRow},
		{"linearizable reads per second, 64 concurrent, with TLS", someReadsRow},
	} {
		row := p.findRow(secureSection, secureTitle, r.row)
		text += formatRow(r.label, row.figures(doozerColumn), row.figures(etcdColumn))
	}
	return text + "\n" + shortSetting(p.setting(failoverSection), p.setting(secureSection), p.setting(everydaySection)) + "\n"
}

// settingParts matches the versions of Doozer and etcd, and the number of cores, in the result of
// describeSetting.
var settingParts = regexp.MustCompile(`^Doozer (\S+), etcd (\S+), (\d+) cores`)

// shortSetting joins the settings of several tables, without their commits and processors.
func shortSetting(settings ...string) string {
	var parts [3][]string
	for _, setting := range settings {
		if found := settingParts.FindStringSubmatch(commitSuffix.ReplaceAllString(setting, "")); found != nil {
			for i, part := range found[1:] {
				parts[i] = append(parts[i], part)
			}
		}
	}
	list := func(i int) string { return strings.Join(slices.Compact(parts[i]), " and ") }
	return fmt.Sprintf("Doozer %s, etcd %s, %s cores.", list(0), list(1), list(2))
}
