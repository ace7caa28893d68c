package main

import (
	"fmt"
	"html"
	"math"
	"strings"
)

// chartFile is the path of the chart, from the folder of the page.
const chartFile = "images/bench.svg"

// bar is a row of a table that the chart shows.
type bar struct{ group, label, table, row string }

func chartBars() []bar {
	const (
		own    = "Own clients, with TLS and a user"
		etcds  = "etcd's client, with TLS and a user"
		others = "Own clients, without TLS"
	)
	return []bar{
		{own, "writes per second", headlineTable, someWritesRow},
		{own, "reads per second", headlineTable, someReadsRow},
		{own, "latency of a write", headlineTable, loneWriteMicrosRow},
		{own, "pause after a kill (etcd's leader)", headlineTable, writePause},
		{etcds, "writes per second", etcdAPITable, someWritesRow},
		{etcds, "reads per second", etcdAPITable, someReadsRow},
		{etcds, "latency of a write", etcdAPITable, loneWriteMicrosRow},
		{others, "changes per second to watchers", "durable", watchRow},
		{others, "restart of a node with 100 MB", "restart100mb", restartRow},
		{others, "writes of 1 MB per second", "neighbours", largeWritesRow},
		{others, "pause if a follower's zone dies", "regions", otherDeathRow},
	}
}

// The chart's measures, in pixels. Its scale is logarithmic.
const (
	chartWidth    = 760
	chartLine     = 24
	chartParity   = 420 // where both systems are equal
	chartDoubling = 46
)

// chartStyle gives the chart a background, because a page's theme can differ from the system's.
const chartStyle = `<style>
text { font: 14px sans-serif; fill: #1f2328 }
.group { font-weight: bold } .back { fill: #fff } .doozer { fill: #2f81f7 } .etcd { fill: #db6d28 }
line { stroke: #848d97 }
@media (prefers-color-scheme: dark) { text { fill: #e6edf3 } .back { fill: #0d1117 } }
</style>
`

// chart returns an SVG with a bar for each of the chartBars that the page has.
func (p published) chart() string {
	var body strings.Builder
	y, group := chartLine, ""
	text := func(x float64, attributes, words string) {
		fmt.Fprintf(&body, "<text x=\"%.0f\" y=\"%d\"%s>%s</text>\n", x, y, attributes, html.EscapeString(words))
	}
	const endsThere = ` text-anchor="end"`
	text(chartParity-10, endsThere, "← etcd is better")
	text(chartParity+10, "", "Doozer is better → (logarithmic scale)")

	for _, b := range chartBars() {
		r, found := p.find(b.table, b.row)
		if !found {
			continue
		}
		if b.group != group {
			y, group = y+chartLine+8, b.group
			text(12, ` class="group"`, group)
		}
		y += chartLine
		text(24, "", b.label)
		left, length, winner := float64(chartParity), chartDoubling*math.Abs(math.Log2(r.lead)), "doozer"
		if r.lead >= 1 {
			text(left+length+6, "", formatRatio(r.lead))
		} else {
			left, winner = left-length, "etcd"
			text(left-6, endsThere, formatRatio(1/r.lead))
		}
		fmt.Fprintf(&body, `<rect class="%s" x="%.1f" y="%d" width="%.1f" height="16"/>`+"\n", winner, left, y-13, length)
	}

	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d">
<title>Doozer compared with etcd, on three nodes</title>
%[3]s<rect class="back" width="%[1]d" height="%[2]d" rx="6"/>
%[4]s<line x1="%[5]d" y1="10" x2="%[5]d" y2="%[6]d"/>
</svg>
`, chartWidth, y+18, chartStyle, &body, chartParity, y+8)
}
