// Package detector is the failure detector of package consensus. It takes heartbeats, link events
// and the time. It answers two questions: how long to wait for a member, and how to treat it. It has
// no clock, network or random source. A wrong answer costs time, and never safety.
//
// # Terms
//
//   - fill: Config.Fill, the unit of most timeouts. To fill a member's slots is to take over the
//     log entries that it owns. Package consensus defines seqn, slot, skip and window.
//   - to hear a node: to have received a message from it within the silence limit.
//   - pace: a rating of how soon a member answers, from Quick to Slow.
//   - late time: the total time for which a member's answers were overdue. A node complains, in its
//     heartbeats, about a member with too much late time.
//   - the members in force: the current members, without pending changes.
//
// # States
//
// A member's base RTT is the minimum of its last 16 heartbeat round trips. A node's nearest quorum
// is the one that answers first. The times are those for the default fill.
//
//	x is         if                                       then
//
//	suspect      it is silent: no link, or no message     a stuck log fills all its used slots; x
//	             within the silence limit; or deaf: its   gets no read lease; where the network does
//	             heartbeats do not list this node; or it  not explain its silence or deafness, it
//	             is behind its window, or lagging         gets no forwarded writes: see IsReachable
//	partitioned  it has two-way links with less than a    its slots are filled ahead of use; x
//	             quorum                                   fills none, and is the last choice for
//	                                                      forwarded writes
//	lagging      its lag, or its oldest unanswered        x gets only the entries that it requests;
//	             heartbeat, exceeded 2.2 s plus twice     its slots are filled ahead of use
//	             the quorum's RTT; until it catches up
//	far          at another member, its median RTT        x skips its slots ahead of use; it gets no
//	             exceeds that of the nearest quorum by    read lease if a write would wait for its
//	             an eighth plus 2 ms                      vote: see Pace
//	outlying     a majority finds it far                  nodes prefer to forward to other members;
//	                                                      between regions x forwards its own writes,
//	                                                      unless it is the main writer
//	slow         it has been far for 2.2 s, and its base  x forwards its writes, and gets no
//	             RTT does not explain that; or it is      forwarded ones while others can take them
//	             sick
//	sick         a quorum finds it repeatedly late, and   x skips half a window ahead, and fills
//	             four times as much as the others, or     last; its paces of others do not count;
//	             did so within its clean time; or finds   clients and followers leave it; status
//	             it lagging for 2.2 s                     calls it slow
//
// Sick implies slow, and slow implies far. With Config.PreferReads, a base RTT makes no member far.
//
// A node is between regions (distant) if the base RTT to its nearest quorum exceeds 9 ms. That
// describes its links, and no fault: it shares its votes, sends fewer heartbeats, and has longer read
// leases.
//
// # Timeouts
//
// A node takes three figures from its most prompt quorum: the longest recent RTT, its rise above the
// base RTT, and the longest recent gap between messages. On a quiet network none has an effect.
// Each counts up to 1.5 s.
//
//	wait                          lasts                                   at least
//
//	until x is silent             3 times the gap's excess over 35 ms,    fill
//	                              or x's base RTT less 280 ms
//	doubt: until a suspicion      3 times that excess, or twice the rise  0
//	or a partition has an effect  of the RTT, less fill
//	to repeat a message           1.25 RTT                                fill / 4
//	for another member's round    2.5 RTT                                 fill / 2
//	for an owner's entry          2.5 RTT                                 fill
//	if only others have heard it  2.5 times 8 fill
//	for 2.2 s
//	if it is suspect, and others  fill; while its link lasts, also the    fill
//	do not relay its entries      doubt, and a base RTT above 9 ms
//
// The base RTT of the farthest member counts as the RTT if it is higher, up to 8 times fill, unless
// that member is lagging or sick, or it has risen while the member's pace was Slow. Read leases
// follow none of these waits, because a recovery has to know their limit.
//
// An idle or distant node sends half as many heartbeats, and waits fill / 4 longer until x is silent.
// While the node rests, none of these times passes: see NoteRest and IsCalm.
//
// # Files
//
//   - detector.go, report.go: the inputs, and what heartbeats report
//   - liveness.go: suspect and partitioned members
//   - round_trips.go, pace.go: the measurements, and far, outlying and slow members
//   - lag.go, progress.go: how far nodes are behind, in time
//   - sickness.go: late time, complaints and sick members
//   - network.go, timeouts.go: the delays of the most prompt quorum, and how long to wait
//   - testdata: scenarios for the conditions. For a new one, write its inputs (see TestScenarios), run
//     `go test -run Scenarios -update`, and check the answers that it adds.
package detector
