// Package consensus is Doozer's agreement protocol: Paxos for every log entry, without a leader, as
// a deterministic state machine.
//
// It has no network, clock, goroutine or store. A Machine takes messages, proposals, reads and
// ticks with the time. It returns mutations in the order of the log, answers, and messages to send.
// Its driver does everything else: package peer, or the simulator in package sim.
//
// The members own the entries of the log in turn. A member uses its own entries for its writes, and
// gives away those that it does not need. The protocol combines Paxos and its window for changes of
// membership (Lamport); rotating owners, skips and revocation from Mencius (Mao, Junqueira,
// Marzullo, OSDI 2008); reads from Paxos Quorum Leases (Moraru, Andersen, Kaminsky, SoCC 2014); and
// members as data in the log (Doozer, 2011).
//
// # Fault model
//
// Nodes stop, pause, and restart without their memory. Messages are lost, duplicated, delayed and
// reordered. Members follow the protocol. Clocks may show any time. Only read leases depend on
// their rate, which may be wrong by 10 %.
//
// # Terms
//
//   - seqn: the number of a log entry, from 1, and the store's revision. The entry is a mutation or
//     a nop.
//   - node: one run of doozerd. Each start draws a new id, so an acceptor that lost its memory
//     never returns, and promises need no disk.
//   - member: an acceptor. Its id is in a file below /ctl/cal. Other nodes are followers
//     (learners).
//   - config(s): the n members at seqn s, sorted by id, as the log up to s - alpha names them. A
//     change to none, or to more than MaxMembers, has no effect.
//   - quorum(s): any majority of config(s).
//   - alpha: the size of the window, the same on all nodes. A node takes part only in
//     (applied, applied + alpha].
//   - round r of s: a ballot. It belongs to its coordinator, config(s)[(s + r - 1) mod n]. The
//     coordinator of round 1 is the owner of s.
//   - slot: an entry, seen from its owner. Other packages call the files below /ctl/cal slots.
//   - INVITE and RSVP: prepare and promise. NOMINATE and VOTE: accept and accepted. REJECT: nack.
//     LEARN: commit.
//   - to fill: to run a higher round on the slots of a silent member (revocation). The setting fill
//     says how long a member may be silent on a quiet network.
//   - to shun: to remove a silent member.
//   - in use: an entry at which a mutation was nominated, voted for or learned, or for which a
//     reader waits.
//   - highestVoted: the highest seqn at which a node nominated, voted for or learned a mutation.
//   - to skip: to give up one's own unused slots, which become nops. To skip or fill "ahead of use"
//     is to do so above the highest entry in use.
//   - to forward: to hand a mutation to a member, which nominates it. A repeatable mutation takes
//     effect once even if it is in the log twice. A bridge is the member to which a member without
//     a quorum forwards.
//   - read lease: lets a member, the holder, read without messages. Its grantor "holds" that member
//     while the lease runs, and names it in its votes. By the holder rule, a vote counts only when
//     the holders that it names have voted too.
//   - question: the ASK to a quorum by which a node without read leases makes a read linearizable.
//   - source, subscriber: a node that streams applied entries, and the node that asked for them.
//   - rest: a pause in the heartbeats of an idle cluster.
//   - to retire: to prepare for a graceful shutdown while remaining a member.
//
// Times of type int64 are nanoseconds of the node's monotonic clock. A node's "place" is its index
// in a config.
//
// # Silent, slow and distant members
//
// Package internal/detector decides how long to wait for a member, and how to treat it. Its comment
// has a table of the states. They affect only latency, never safety. In short, a node hears
// another if a message from it has arrived recently, and a member is
//
//   - silent if this node does not hear it, and deaf if it does not hear this node;
//   - lagging if it is seconds behind the log;
//   - suspect if it is silent, deaf or lagging, or if entries beyond its window are in use;
//   - partitioned if it has two-way links to less than a quorum;
//   - far if it answers later than the nearest quorum, and outlying if a majority finds it far;
//   - sick if a quorum finds it repeatedly late, and weak if it is sick or keeps lagging;
//   - slow if it is sick, or keeps answering later than its distance explains;
//   - distant if its nearest quorum includes another region, and remote if it is also outlying and
//     therefore forwards its writes (for the exceptions see isRemote).
//
// A member is healthy if it is not suspect, partitioned or sick. The filler is the healthy member with
// the lowest id, but members with the pace detector.Slow come last. It fills slots ahead of use.
//
// # One log entry
//
// An acceptor begins with a promise for round 1, and no vote.
//
//   - INVITE(s, r) with r at or above its promise, and no vote in r: it promises r, and answers
//     RSVP with the round and value of its latest vote. If it voted in r, it answers VOTE again. Ahead
//     of use, it answers only if it also finds that the owner's slots may be filled: see
//     mayBeFilledAhead.
//   - NOMINATE(s, r, v) with r at or above its promise: it promises r, votes for v, and answers VOTE.
//     A member that is shutting down may withhold the vote: see Machine.Abstain.
//   - Either one below its promise: it answers REJECT with the promise.
//   - Either one after it has learned s: it answers VALUE, or BEHIND if it no longer keeps the
//     value.
//
// The owner needs no phase 1: it nominates in round 1 at once. The coordinator of a higher round
// invites first. When a quorum has answered, it nominates the value of the highest vote among the
// answers, or a nop if there is none. Above round 1, no coordinator adds a value of its own. So a
// mutation reaches an entry only through its owner, and only once. Skips depend on this.
//
// A value is chosen when a quorum has voted for it in one round, subject to the holder rule. The
// coordinator counts the votes and sends LEARN, which names the round and not the value: a member that
// voted in that round has it. Unanswered messages are repeated, and all answers are idempotent.
//
// The owner's first NOMINATE says that the owner has voted. With three members, that vote and the
// receiver's own are a quorum. So unless either vote names the third member as a holder, the receiver
// learns the value when it votes (TestVotersLearn), and its journal saves the write while the vote is
// on its way. LEARN leaves with the next message, at the latest with the next heartbeat
// (TestLearnWaits). Between regions and under low load, votes in round 1 also go to the other members
// that need them, so that larger clusters learn as early: see shared_votes.go.
//
// # Rules for each seqn that a message names
//
// Each has a test or a planted bug in sim/mutants that fails without it.
//
//   - An acceptor votes only at or above its promise.
//   - A coordinator's message counts only for seqns whose round it owns: see namedSeqns.
//   - A promise or vote counts only from a member of config(s), and a vote only in the current
//     round.
//   - A round has one value, that of the highest vote, and no round runs twice.
//   - No node promises or votes at or below applied, and a snapshot does not erase promises above
//     it.
//   - A learned value counts only from a member, or from this node's source if that source is
//     registered in the tree: see maySend and trustsValuesOf.
//
// # Why an entry has one value
//
// config(s) follows from the log up to s - alpha, on which all nodes agree by induction. Two
// quorums of it share a member, so Paxos' argument holds for each entry. A skip needs no quorum:
// only the owner can bring a mutation in, only in round 1, and it has said that it will not. All
// other rounds can find only a nop.
//
// # To change it
//
//  1. Run `go test -short ./consensus/...`, which also checks that the planted bugs in sim/mutants
//     still apply: they quote lines of the code. Then run `make sim soak`.
//  2. If the interface of Machine changes, change its three drivers: peer/loop.go, sim/node.go and
//     machine_test.go. On each turn a driver passes on links, messages, proposals and reads, and
//     calls Tick if that is due. It applies the entries from Entries and calls Applied, until
//     Entries returns none. It publishes ReadUntil before any message leaves. Then it calls Take,
//     answers clients, sends the messages, and fetches a snapshot if Take names one.
//  3. The simulator's faults last less than half a second in each schedule. If a time in the
//     protocol is longer, make it a field of Config, and draw a shorter one in sim/params.go.
//  4. New state that operators need goes through info.go to peer/status.go and proto/status.go, and
//     as a metric to web/metrics_list.go.
//  5. For a new rule plant a bug that breaks it, and name the rule here or in the comment of its
//     file.
//  6. Rows of sim/mutants/found.txt stay valid while their bugs and the simulator's faults are the
//     same. Measure the bugs that you edited again, and all of them after a change of the faults or
//     parameters.
//
// # Where to read on
//
//   - message.go, step.go: the messages, and who may send which
//   - paxos.go: acceptor, coordinator, the state of one log entry, and the messages from INVITE to
//     VOTE
//   - learn.go, shared_votes.go: how all members get the result, by LEARN and VALUE or by the votes
//   - window.go, config.go, slots.go: the open log entries, the members at each, and the entries
//     that a message concerns
//   - future_messages.go: messages about entries beyond the window
//   - propose.go: how a mutation gets into the log
//   - owner.go: how unused entries are skipped
//   - distance.go, load.go: what members do differently between regions, and under load
//   - forward.go, forward_target.go: how a node has its writes nominated by a member, and by which
//   - forward_bridge.go: how a member without quorum does that
//   - heartbeat.go, fill.go: silent members, and how their entries are filled
//   - rest.go: fewer heartbeats in a cluster at rest
//   - transfer.go: large values that are still on their way
//   - retire.go: how a member ends without a change of the members
//   - read.go, read_lease.go: linearizable reads, with a question or a read lease, and why they are
//     correct
//   - read_unapplied.go: reads that need not wait for the writes of other files
//   - log.go, catchup.go, subscription.go, copying.go: how nodes catch up, by entries or a snapshot
//   - lag.go, pacing.go: members that cannot keep up, and a quorum that needs one
//   - machine.go: the exported methods
//   - node.go, outbox.go, queue.go, info.go: what a machine stores about other nodes, messages to
//     send, waiting proposals, and the report about its state
package consensus
