// Package reconnect decides when the Go client dials, waits, and changes its node. It has no I/O, no
// goroutine and no clock: the client passes each [Event] to [Machine.Step], and carries out the returned
// actions. So a test can run a whole fleet in virtual time.
//
// # Terms
//
//   - A link is an attempt to connect, and the connection that it becomes.
//   - A search looks for another node, in rounds. A round tries each address once.
//   - A survey chooses the next address of a round by distance. Its probes are bare TCP connections.
//   - A crowd is the clients of a node that has many. The node sends them a [Hint] with the spread: the
//     period over which they should spread their reconnects.
//   - A shared address leads to several nodes, as that of a load balancer does. A redial is a further
//     connection to such an address.
//   - A fallback is a node that the client takes only if it finds no better one.
//
// # Rules
//
// A TLS handshake costs a node as much as hundreds of requests. A fleet that reacts to late answers with
// handshakes makes the answers later still. Four rules prevent that:
//
//  1. Make before break. Silence makes a connection suspect, and starts a search. The connection stays
//     open until another one is ready, or the network reports its end. If it answers first, the search
//     ends.
//  2. Work that a node may have begun is not begun again. There is at most one attempt for each address.
//     An attempt that TCP has accepted runs until it wins, the search ends, or a step of its handshake
//     times out, after at most [AttemptLimit]. A node that cannot serve yet is asked again on the same
//     connection. A late call stays open, and is repeated at another node.
//  3. A search widens slowly. A refusal leads to the next node at once, and silence after a delay.
//     Failed rounds back off. The node's hint about its crowd scales the delays, in paceFor. A client
//     that starts has no hint, and scales them by how slow its handshake is: see start.go.
//  4. One search serves every [Reason]. A reason only sets how urgent the search is, how many rounds it
//     has, and which nodes fit. Distance is measured by TCP's handshake alone.
//
// Rule 2 has two exceptions. A connection can break without notice, so the client dials its own node if
// no other one accepts an attempt: see mayDialOwnNode. And a load balancer may have chosen a node that
// has failed, so its address counts as several candidates: see redial.go.
//
// # Files
//
//	timing.go     every timeout, and the formula of backoff
//	events.go     the inputs and outputs
//	machine.go    the states, and the effect of each event
//	search.go     the reasons, the rounds of a search, and the choice of the winner
//	survey.go     the choice of the next address, by near_rule.go
//	start.go      how long a starting client waits for a busy node
//	addresses.go  the known addresses, and their order
//	redial.go     further connections to an address that several nodes share
//	urgent.go     such connections for a renewal whose lease is running out
//	health.go     the regular checks of a connection
//	late.go       when a call is late, and asks another node
//	crowded.go    when the client leaves a node with too many clients
//	sick.go       when the client leaves a sick node
//	renewal.go    when a session is renewed
//	testdata      a scenario for each condition, with its rule: see TestScenarios
package reconnect
