// Package extremes searches for requests that break a node's limits on resources.
//
// A seed gives a cluster in virtual time, and a program of a restricted user with a quota. The program
// repeats a few actions. An action sends a batch of similar requests of one call: a TCP verb, an HTTP route or
// a call of etcd's API. The fields come from the extremes of doc/limits.md. After each batch, the test checks:
//
//   - steps: the work in the nodes' loops is bounded for each request, and at most linear in its length.
//   - size: the user's directory is within its quota and the documented slack.
//   - heap: the memory that the process has gained is within the nodes' limits.
//   - locks: another user keeps its lock. At the end, a further client of that user gets one.
//
// That is Cluster.Run. Cluster.RunCrowds sends the costliest of these requests from many connections at once,
// to nodes with many files. It also checks:
//
//   - peak: the memory is within the nodes' limits while the requests run (peak.go).
//   - light: another user and a backup are served, and never refused or disconnected (light.go).
//   - progress: an answer that is read steadily is not cut off (scene.go).
//   - fits: a fleet that fits by doc/limits.md is served (fleet.go).
//
// The checks count steps, bytes and virtual time, so the speed of the machine fails no test. They measure the
// whole process, so no other test may run in parallel.
//
// source.go draws the values of fields, program.go the actions, crowd.go the crowds, and population.go the files
// for them. cluster.go and journal.go start the nodes. properties.go and heap.go have the checks that all programs
// share. A new verb needs a row in tcp.go, a new route one in http.go, and a new call of etcd's API one in
// cmd/doozer-etcd/extremes_test.go.
package extremes
