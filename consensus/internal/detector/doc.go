// Package detector is the failure detector of package consensus. It takes heartbeats, link events
// and the time. It answers two questions: how long to wait for a member, and how to treat it. It has
// no clock, network or random source. A wrong answer costs time, and never safety.
//
// # States
//
// A member's base RTT is the minimum of its last 16 heartbeat round trips. A node's nearest quorum
// is the one that answers first. The times are those for the default fill.
//
//	x is         condition                                effect
//
//	silent       no link, or no message within the        heartbeats do not list x; no writes are
//	             silence limit                            forwarded to it, but see IsHeldUp
//	deaf         its heartbeats do not list this node     after 1.5 s, no writes are forwarded to
//	                                                      x, and timeouts do not follow it
//	lagging      its lag, or its oldest unanswered        x gets only the entries that it requests;
//	             heartbeat, exceeded 2.2 s plus twice     its slots are filled ahead of use; after
//	             the quorum's RTT; until it catches up    2.2 s more, this node complains about x
//	suspect      it is silent, deaf, lagging, or behind   a stuck log fills all its used slots; x
//	             its window                               gets no read lease
//	partitioned  it has two-way links with less than a    its slots are filled ahead of use; x
//	             quorum                                   fills none, and is the last choice for
//	                                                      forwarded writes
//	far          at another member, its base RTT exceeds  x skips its slots ahead of use
//	             the median RTT of the nearest quorum
//	             by an eighth plus 2 ms
//	awaited      it is far from a member that writes      also, x gets no read lease
//	slow         its median RTT exceeds that limit, and   also, x forwards its writes if that
//	             its base RTT does not explain it         lasts for 2.2 s
//	sick         a quorum finds it repeatedly late, and   x is slow, and forwards at once; it skips
//	             four times as much as the others; or     half a window ahead, and fills last; its
//	             did so within its clean time             paces of others do not count; clients and
//	                                                      followers leave it; status calls it slow
//	outlying     a majority reports it as far, awaited    nodes prefer to forward their writes
//	             or slow                                  to other members
//	distant      the base RTT to its own nearest quorum   x shares its votes, and sends fewer
//	             exceeds 9 ms                             heartbeats; read leases are longer
//	remote       it is distant and outlying               x forwards its writes, unless it is the
//	                                                      main writer
//
// With Config.PreferReads no member is far, awaited or remote.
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
//	if it is suspect, and others  fill; while its link lasts, also the    fill
//	do not relay its entries      doubt, and a base RTT above 9 ms
//
// The base RTT of the farthest member counts as the RTT if it is higher, up to 8 times fill, unless
// that member is lagging or sick, or it has risen while the member was slow. Read leases follow none
// of these waits, because a recovery has to know their limit.
//
// # Files
//
//   - detector.go, report.go: the inputs, and what heartbeats report
//   - liveness.go: silent, suspect and partitioned members
//   - round_trips.go, pace.go: the measurements, and far and slow members
//   - lag.go, progress.go: how far nodes are behind, in time
//   - sickness.go: late time, complaints and sick members
//   - network.go, timeouts.go: the delays of the most prompt quorum, and how long to wait
package detector
