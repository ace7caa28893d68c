// Package robustness runs etcd's own checker, go.etcd.io/etcd/tests/v3/robustness, against three
// durable nodes with a doozer-etcd each.
//
// A run has four steps:
//
//  1. record starts a cluster, and lets the checker's clients send their traffic during faults.
//  2. The checker takes the order of writes from etcd's log. Here a witness provides it: a watch at
//     a fourth doozer-etcd, which gets no faults.
//  3. The checker's model counts revisions by 1. So renumber gives the n-th change the revision
//     n+1, in all requests, answers and events.
//  4. The checker validates the history.
//
// "make etcd-robustness" repeats that. doc/dev/testing.md says what a pass means.
package robustness
