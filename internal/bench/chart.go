package main

import (
	"fmt"
	"html"
	"math"
	"strings"
)

// chartFile is the path of the chart, from the folder of the page.
const chartFile = "images/bench.svg"

// barGroup is the bars that compare one of Doozer's columns, in a part of a table.
type barGroup struct {
	label, table, title, column string
	bars                        []bar
}

// bar is a row that the chart shows, and etcd's column in it.
type bar struct{ label, row, rival string }

func chartGroups() []barGroup {
	requests := []bar{
		{"writes per second", someWritesRow, etcdColumn},
		{"reads per second", someReadsRow, etcdColumn},
		{"latency of a write", loneWriteMicrosRow, etcdColumn},
	}
	stalls := []bar{
		{"p99 of writes (etcd's leader)", sickRow(headlineAilment, writes), sickLeader},
		{"p99 of writes (a non-leader)", sickRow(headlineAilment, writes), sickFollower},
	}
	return []barGroup{
		{"Own clients, with TLS and a user", secureSection, secureTitle, doozerColumn,
			append(requests, bar{"pause after a kill (etcd's leader)", writePause, etcdColumn})},
		{"etcd's client, with TLS and a user", secureSection, secureTitle, gatewayColumn, requests},
		{"A member stalls: clients of all members", sickSection, programsTitle, doozerColumn, stalls},
		{"A member stalls: clients of the others", sickSection, pinnedTitle, doozerColumn, stalls},
		{"Three regions, 20 to 80 ms apart", regionsSection, continent.title, doozerColumn, []bar{
			{"latency of a write", loneWriteRow, etcdColumn},
			{"pause if etcd's leader dies", firstDeathRow, etcdColumn},
			{"pause if a near non-leader dies", otherDeathRow, etcdColumn},
		}},
	}
}

// findLead returns how many times better Doozer is. Below 1, etcd is ahead.
func (p published) findLead(g barGroup, b bar) (lead float64, found bool) {
	row := p.findRow(g.table, g.title, b.row)
	doozer, etcd := row.number(g.column), row.number(b.rival)
	if lead = etcd / doozer; isRate(b.row) {
		lead = doozer / etcd
	}
	return lead, doozer > 0 && etcd > 0
}

// The chart's measures, in pixels. Its scale is logarithmic.
const (
	chartWidth    = 760
	chartLine     = 24
	chartParity   = 420 // where both systems are equal
	chartDoubling = 36
)

// chartStyle gives the chart a background, because a page's theme can differ from the system's.
const chartStyle = `<style>
text { font: 14px sans-serif; fill: #1f2328 }
.group { font-weight: bold } .back { fill: #fff } .doozer { fill: #2f81f7 } .etcd { fill: #db6d28 }
line { stroke: #848d97 }
@media (prefers-color-scheme: dark) { text { fill: #e6edf3 } .back { fill: #0d1117 } }
</style>
`

// chart returns an SVG with each bar whose figures the appendix has.
func (p published) chart() string {
	var body strings.Builder
	y := chartLine
	text := func(x float64, attributes, words string) {
		fmt.Fprintf(&body, "<text x=\"%.0f\" y=\"%d\"%s>%s</text>\n", x, y, attributes, html.EscapeString(words))
	}
	const endsThere = ` text-anchor="end"`
	text(chartParity-10, endsThere, "← etcd is better")
	text(chartParity+10, "", "Doozer is better → (logarithmic scale)")

	for _, g := range chartGroups() {
		y += chartLine + 8
		text(12, ` class="group"`, g.label)
		for _, b := range g.bars {
			lead, found := p.findLead(g, b)
			if !found {
				continue
			}
			y += chartLine
			text(24, "", b.label)
			left, length, winner := float64(chartParity), chartDoubling*math.Abs(math.Log2(lead)), "doozer"
			if lead >= 1 {
				text(left+length+6, "", formatRatio(lead))
			} else {
				left, winner = left-length, "etcd"
				text(left-6, endsThere, formatRatio(1/lead))
			}
			fmt.Fprintf(&body, `<rect class="%s" x="%.1f" y="%d" width="%.1f" height="16"/>`+"\n", winner, left, y-13, length)
		}
	}

	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d">
<title>Doozer compared with etcd, on three nodes</title>
%[3]s<rect class="back" width="%[1]d" height="%[2]d" rx="6"/>
%[4]s<line x1="%[5]d" y1="10" x2="%[5]d" y2="%[6]d"/>
</svg>
`, chartWidth, y+18, chartStyle, &body, chartParity, y+8)
}
