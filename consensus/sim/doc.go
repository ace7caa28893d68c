// Package sim runs whole clusters of consensus machines in one goroutine, with a simulated network,
// a virtual clock and a seeded random source. After every step it checks the promises of package
// consensus. The product's own store applies the agreed mutations.
//
// A schedule is one such run. [Run] draws all of it from a seed: the size of the cluster and alpha,
// a history of configs, the behaviour of network and clocks, the faults, and the clients'
// operations. So a seed replays exactly. While there are faults, every result must be correct.
// After they end, the cluster must also make progress. In the schedules of [RunLasting] the faults
// never end, and a connected majority must make progress next to them. Reading order:
//
//   - params.go: the parameters of a schedule; cluster.go: the cluster and its virtual time;
//     node.go: the driver of one machine; replica.go, snapshot.go: its store
//   - network.go: loss, duplicates, delays, order, withheld messages; faults.go: which fault occurs
//     when; cuts.go, slow.go, aim.go: the faults; member.go: starting, killing and replacing nodes;
//     retire.go: members that retire; forge.go: messages from processes that may not send them
//   - mutation.go, steps.go: what clients write; client.go: proposals and reads; watch.go: watches
//   - checker.go, ballot.go: the log, and what the messages say about it; model.go: the tree;
//     order.go, linear.go: the history of the clients; settle.go: progress without faults
//   - lasting.go: faults that never end, and progress next to them
//   - hardware.go: clusters without faults, on modelled machines, for tests of speed; weak.go: such
//     clusters with members that cannot keep up
//   - sim.go: runs schedules; trace.go: makes them readable
//
// The checks do not depend on the internals of the machine. They use its messages, the entries that
// its driver applies, and its answers.
package sim
