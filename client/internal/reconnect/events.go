package reconnect

import "time"

// LinkID names a link: an attempt to connect, and the connection that it becomes. The machine
// ignores events of links that have ended.
type LinkID int

// Event is an input of the machine.
type Event interface{ applyTo(m *Machine) }

// The events.
type (
	// Timer says that the time of [Machine.Deadline] has come.
	Timer struct{}

	// Addresses replaces the known addresses. The machine keeps the map and the slice.
	Addresses struct {
		Found map[string]string // addresses that the cluster lists, by node id
		Given []string          // addresses from the program or a name service
		More  bool              // more addresses may follow: a name service is being asked
	}

	// Hint is the time over which the current node asks its clients to spread their moves.
	Hint struct{ Spread time.Duration }

	// Connected says that TCP has accepted a link.
	Connected struct {
		Link     LinkID
		Distance time.Duration
	}

	// Active says when the kernel last saw data on an attempt of a starting client. It precedes an event that
	// comes at or after [Machine.Deadline], and is optional.
	Active struct {
		Link LinkID
		Ago  time.Duration // 0 if the next step is the client's, such as noticing that TCP has connected
	}

	// Identified says which node has given the first answer of a handshake.
	Identified struct {
		Link LinkID
		Node string
	}

	// NotReady ends a handshake whose node runs, but does not serve yet.
	NotReady struct{ Link LinkID }

	// Admitted says that a node has let the client in. Proved follows.
	Admitted struct {
		Link    LinkID
		Node    string // the node's id
		Foreign bool   // the node belongs to another cluster
	}

	// Proved ends a handshake, and says whether the node has quorum.
	Proved struct {
		Link        LinkID
		Quorum      bool
		CannotServe bool // the node lacks the revision or the verb that the latest refused call needs
		InLongRead  bool // a move would make a long read on the current link begin again
	}

	// Sickness says that the node of a link has begun or ceased to mark its answers as sick. For the
	// answers of a handshake, it comes before Proved.
	Sickness struct {
		Link LinkID
		Sick bool
	}

	// Ended says that a link has failed, or was closed.
	Ended struct {
		Link   LinkID
		Broken bool // a network error ended the link; another node may accept the client
	}

	// Tick comes [TicksPerKeepalive] times in Config.Keepalive, for each link that was put to use.
	Tick struct {
		Link          LinkID
		Progress      uint64 // changes when the node sends or accepts bytes
		ValueBytes    int    // bytes of values that may be on their way to the node
		Renewed       bool   // the node has renewed a session since the last tick, so it has quorum
		NeedsProgress bool   // a watch needs regular progress events, however busy the node is
	}

	// Heard says that an answer has arrived on a suspended link.
	Heard struct{ Link LinkID }

	// Measured is the result of Measure.
	Measured struct {
		Distance   time.Duration
		InLongRead bool // a move would restart a long read on the current link
	}

	// CallRefused asks for a node that may accept a refused call. Use or Stay is the answer.
	CallRefused struct{}

	// CallWaits says that a call waits for a connection. The client then skips the random pause that
	// keeps a failed node's clients from reconnecting all at once, since their calls are spread over time
	// anyway.
	CallWaits struct{}

	// NodeLeaves says that the current node is about to stop.
	NodeLeaves struct{}

	// NodeCrowded says that the current node has too many clients, and asks this one to move.
	NodeCrowded struct{}

	// Lateness says that a link has begun or ceased to have late calls: see [Backlog].
	Lateness struct {
		Link LinkID
		Late bool
	}

	// Overtook says that the second link (see Repeat) has answered a late call before the current link.
	Overtook struct{ Link LinkID }

	// RenewalOverdue says that a session is running out of time: see [CheckOverdue]. The session repeats
	// the event until it is renewed.
	RenewalOverdue struct {
		Left          time.Duration // the time until the session loses its locks or its lease
		Latency       time.Duration // how long the latest answered renewal took
		SurvivesDoubt bool          // the session loses nothing by being in doubt: it lives on, and has no lock
	}

	// RenewalLate says that a renewal can wait no longer. A session repeats it until the answer.
	RenewalLate struct {
		// Within limits each delay of the search. It is 0, for no limit, unless a missed renewal would
		// lose a lock or end the session.
		Within time.Duration
		Left   time.Duration // the remaining time of the lease
	}

	// RenewalDone says that no session is late any longer.
	RenewalDone struct{}
)

// Action is an output of the machine.
type Action interface{ isAction() }

// The actions.
type (
	// Connect begins a link. Connected or Ended is the answer, within [ConnectLimit] after the lookup.
	Connect struct {
		Link   LinkID
		Addr   string
		Shared bool // Addr may lead to several nodes, so rotate through its IP addresses
	}

	// Handshake begins the handshake of a link. On a link that has had one, it repeats the login and the
	// checks, but not the TLS handshake. Proved, NotReady or Ended is the answer. Limit is the timeout of
	// each round trip.
	Handshake struct {
		Link  LinkID
		Limit time.Duration
	}

	// Repeat sends the late calls on a second link too, until its Use or Drop.
	Repeat struct{ Link LinkID }

	// Use makes a link the current one. The previous link ends after its open writes and renewals.
	Use struct {
		Link LinkID
		Why  Reason

		// KeepReads lets the previous link also finish its reads. A slow transfer can be why a renewal is
		// late, and would never end if each move began it again. And a sick node still serves, so leaving
		// it must not fail a read whose revision the next node lacks.
		KeepReads bool
	}

	// Drop closes a link.
	Drop struct{ Link LinkID }

	// Suspend makes calls treat a silent link as lost. The link and its renewals stay open.
	Suspend struct {
		Link    LinkID
		Silence time.Duration
	}

	// Resume undoes Suspend for the current link.
	Resume struct{}

	// Ping asks for an answer that a working node gives at once.
	Ping struct{ Link LinkID }

	// CheckQuorum asks whether the current node has quorum. A refusal leads to CallRefused.
	CheckQuorum struct {
		Timed bool // treat a slow answer like a late call, and try another node
	}

	// AskProgress asks the current node up to which revision it has sent the watches their changes. The
	// answer can also bring a new [Hint].
	AskProgress struct {
		WithRenewal bool // send the question with the next renewal, in the same packet
	}

	// Measure asks for the round trip of the current link.
	Measure struct{}

	// Stay tells refused calls that the client stays at its node.
	Stay struct {
		Pause time.Duration // if not 0, there was no search, and the next one is allowed after this time
	}

	// RoundFailed says that a client without a connection has tried all addresses.
	RoundFailed struct {
		Silent []string // the addresses whose attempts are still open
	}

	// Enter reports a change of the state.
	Enter struct{ From, To State }
)

func (Connect) isAction()     {}
func (Handshake) isAction()   {}
func (Repeat) isAction()      {}
func (Use) isAction()         {}
func (Drop) isAction()        {}
func (Suspend) isAction()     {}
func (Resume) isAction()      {}
func (Ping) isAction()        {}
func (CheckQuorum) isAction() {}
func (AskProgress) isAction() {}
func (Measure) isAction()     {}
func (Stay) isAction()        {}
func (RoundFailed) isAction() {}
func (Enter) isAction()       {}
