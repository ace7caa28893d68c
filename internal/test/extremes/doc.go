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
// The checks count steps and bytes, so the speed of the machine has no effect. They measure the whole
// process, so no other test may run in parallel.
//
// source.go draws the values of fields, program.go the actions, cluster.go starts the nodes, and
// properties.go has the checks. A new verb needs a row in tcp.go, a new route one in http.go, and a new call of
// etcd's API one in cmd/doozer-etcd/extremes_test.go.
package extremes
