package detector

import (
	"slices"
	"strconv"
	"testing"

	"github.com/bmizerany/assert"
)

func TestOnlyChangeOfHearingIsNews(t *testing.T) {
	d := newTrio()
	assert.T(t, d.ReviewHearing())
	assert.T(t, !d.ReviewHearing())
	d.c.SetLinked(false)
	assert.T(t, d.ReviewHearing())
}

func TestReportsAreBounded(t *testing.T) {
	d := newTrio()
	groups := d.groups
	for len(d.peers) <= MaxReported+1 {
		p := d.AddPeer(strconv.Itoa(len(d.peers)))
		p.SetLinked(true)
		groups = append(groups, NewGroup([]*Peer{p}))
	}
	d.SetGroups(groups)
	d.pass(10)
	assert.Equal(t, MaxReported, len(d.OwnReport().Hears))

	many := Troubles{Complaints: slices.Repeat([]string{"a"}, MaxMembers+1)}
	assert.Equal(t, MaxMembers, len(DecodeTroubles(many.Encode()).Complaints))
}

func TestRepeatedReportAllocatesNothing(t *testing.T) {
	d, report := newTrio(), Report{Hears: []string{"a", "c"}}
	assert.Equal(t, 0.0, testing.AllocsPerRun(10, func() { d.b.SetReport(report) }))
}
