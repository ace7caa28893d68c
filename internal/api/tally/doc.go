// Package tally counts the work of a node, for its metrics and its page. The server and the node's
// loop add to a Counters once for a whole batch of requests, with an atomic addition or two.
package tally
