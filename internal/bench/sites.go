package main

import (
	"fmt"
	"slices"
	"time"
)

// topology is a set of sites, with one member and its clients at each. The first site is the best
// place for a leader, and the last one is the farthest.
type topology struct {
	part  string      // that -only selects
	title string      // of its table
	trips [][]float64 // trips[i][j], j < i: the round trip in milliseconds
}

// The topologies.
var (
	zones     = &topology{"zones", "three zones, 2 ms apart", [][]float64{{}, {2}, {2, 2}}}
	continent = &topology{"continent", "three regions, 20, 70 and 80 ms apart", [][]float64{{}, {20}, {70, 80}}}
	world     = &topology{"world", "three regions, 70, 140 and 200 ms apart", [][]float64{{}, {70}, {140, 200}}}
)

// lanOf returns sites that are 0.5 ms apart.
func lanOf(sites int) *topology {
	t := new(topology)
	for site := range sites {
		t.trips = append(t.trips, slices.Repeat([]float64{0.5}, site))
	}
	return t
}

func (t *topology) sites() int { return len(t.trips) }

// hostOf returns the address of a site, from the range for documentation.
func hostOf(site int) string { return fmt.Sprintf("203.0.113.%d", site+1) }

func (t *topology) roundTrip(i, j int) time.Duration {
	if i == j {
		return 0
	}
	return time.Duration(t.trips[max(i, j)][min(i, j)] * float64(time.Millisecond))
}

// tripsFrom returns the round trips from a site to the other sites.
func (t *topology) tripsFrom(site int) (trips []time.Duration) {
	for other := range t.sites() {
		if other != site {
			trips = append(trips, t.roundTrip(site, other))
		}
	}
	return trips
}

func (t *topology) longestTrip() time.Duration { return slices.Max(t.tripsFrom(t.sites() - 1)) }

// limit returns the earliest time at which the site to can know that a majority has a write of the
// site from: each member passes the write on at once. For from == to, that is the round trip to the
// nearest majority.
func (t *topology) limit(from, to int) time.Duration {
	var ways []time.Duration
	for member := range t.sites() {
		ways = append(ways, (t.roundTrip(from, member)+t.roundTrip(member, to))/2)
	}
	slices.Sort(ways)
	return ways[t.sites()/2]
}
