package consensus

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ha/doozer/consensus/internal/detector"
)

// Defaults of Config.
const (
	DefaultAlpha       = 16384
	DefaultFill        = detector.DefaultFill    // 70 ms
	DefaultTimeout     = 4500 * time.Millisecond // clients get an answer within 5 s
	defaultTick        = 5 * time.Millisecond
	defaultMaxInflight = 8 << 20  // above this many bytes in flight, proposals wait
	DefaultLogBytes    = 64 << 20 // a node that needs older mutations fetches a snapshot
)

// Config configures a Machine. All members of a cluster must have the same Alpha. A zero field
// means its default.
type Config struct {
	Self  ID            // this node's id, which must not be empty
	Alpha int64         // the size of the window, in seqns; at least 4
	Fill  time.Duration // how long a seqn in use may stay unlearned, and how long a member may be silent
	// ReadLease is the length of a read lease. It is at most Fill, and 0.75 Fill by default. A negative
	// value disables read leases. Between regions the length grows with the RTT, up to MaxDefaultLease or
	// MaxDistantLease.
	ReadLease time.Duration
	Timeout   time.Duration // how long a proposal or a read may take
	Tick      time.Duration // a tick that is later than this means that this node was paused
	// MaxInflight limits the bytes of the mutations that this node has nominated and not yet learned. The
	// same limit applies to those that it has forwarded without an answer so far.
	MaxInflight int64
	LogBytes    int64  // bytes of applied mutations that are stored for nodes that are behind
	LogSeqns    int64  // how many seqns are stored for nodes that are behind; by default 64 alpha
	Seed        uint64 // seeds the random choice of delays and peers
	PreferReads bool   // distant members keep their read leases, although writes wait for their votes
	// LeaseIdle is how long after its last read a member keeps requesting read leases. The default is 16
	// Fill, or unlimited if PreferReads is set.
	LeaseIdle time.Duration

	// LagTime is how long a member may lack an entry before it is lagging. The default is 2.2 s, or 8
	// Fill if that is longer.
	LagTime time.Duration
}

// State is the initial state of a Machine. A snapshot contains it next to the tree.
type State struct {
	Applied int64
	// Configs are in ascending order. The first covers Applied+1, and together they cover (Applied,
	// Applied+alpha].
	Configs []Membership
}

// Entry is a learned mutation. Value must not be modified.
type Entry struct {
	Seqn  int64
	Value []byte
}

// Status is the outcome of a proposal or a read.
type Status uint8

// The outcomes.
const (
	OK       Status = iota // the proposal was applied (see Done.Seqn and Done.Code), or the store may be read now
	Unknown                // the proposal may be in the log, or enter it later
	Readonly               // the proposal is not in the log, and never will be
	NoQuorum               // the read found no majority in time, or this node did not catch up in time
)

// Done reports the outcome of a proposal or a read.
type Done struct {
	Key    uint64
	Read   bool
	Status Status
	Seqn   int64 // where the proposal was applied; for a read, the last applied seqn
	Code   int32 // the proposal's result, as given to Applied
	Resent bool  // the repeatable proposal was resent, so the log may also have it at other seqns
}

// Outbound contains messages for one node, in order. All or some of them may be lost.
type Outbound struct {
	To   ID
	Msgs []Message
}

// Output is what a Machine asks its driver to do. Its slices are valid until the next Take.
type Output struct {
	Done     []Done
	Messages []Outbound
	// Snapshot names a node from which the driver has to fetch a snapshot for
	// Restore, because the entries that this node lacks are no longer stored. It is
	// repeated until then.
	Snapshot ID
}

// Machine is one node's part in consensus. It is deterministic, and has no goroutine, clock or
// network.
//
// One goroutine drives it. It passes in messages, proposals, reads and ticks with the time, in
// nanoseconds of any monotonic clock. It applies the result of Entries and calls Applied, and it
// does what Take returns.
type Machine struct {
	cfg  Config
	rand *rand.Rand
	now  int64

	self  *node
	byID  map[ID]*node
	nodes []*node // in the order in which they became known

	detector *detector.Detector

	// The log. applied <= yielded <= learnedIndex <= win.hi, and win.lo = applied+1.
	// Everything up to learnedIndex is learned. The driver is applying (applied, yielded].
	configs      configs
	win          window
	applied      int64
	learnedIndex int64
	progressAt   int64 // when learnedIndex last grew, or highestInUse last passed it
	yielded      int64
	entries      []Entry
	log          appliedLog

	highestInUse int64 // the highest seqn in use, as far as this node knows
	highestVoted int64 // the highest seqn at which this node voted for, nominated or learned a mutation

	// This node's slots and writes.
	next int64 // this node's slots below next are all nominated or skipped: see owner.go
	// lastNominated is the last slot at which this node nominated a mutation, or the seqn of its initial
	// state or latest snapshot if that is higher.
	lastNominated int64
	wroteAt       [2]int64 // when this node nominated its last two mutations
	// writes[0] counts the mutations applied since the last heartbeat. writes[1] is the decaying peak of
	// that count over earlier heartbeat intervals.
	writes      [2]int64
	quietBeats  int     // heartbeat intervals in a row with far fewer writes than the recent peak
	votedNow    int64   // votes for others' mutations since the last call of skipUnused
	votedSince  int64   // votes for others' mutations since this node last nominated its own
	announcedTo int64   // the highest seqn whose value this node has announced to the members, as a coordinator
	chosen      []int64 // seqns that were chosen in a round of this node, and not announced

	proposals proposals
	pacing    pacing
	forwards  forwards
	reading   reading
	leases    leases
	distance  distance
	beats     beats
	rest      rest
	filling   filling
	catchUp   catchUp
	copying   copying
	future    futureMessages

	retirement retirement

	treeBytes      int64 // the size that a snapshot of this node would have, as the driver reported it
	contradictions int64
	out            Output
}

// New returns a machine that begins at st.
func New(cfg Config, st State) (*Machine, error) {
	cfg = cfg.withDefaults()
	if cfg.Self == "" {
		return nil, errors.New("consensus: a machine needs an id")
	}
	if cfg.Alpha < 4 {
		return nil, fmt.Errorf("consensus: alpha is %d, but must be at least 4", cfg.Alpha)
	}

	if err := st.validate(cfg.Alpha); err != nil {
		return nil, err
	}
	m := &Machine{
		cfg:  cfg,
		rand: rand.New(rand.NewPCG(cfg.Seed, cfg.Seed^0x9e3779b97f4a7c15)),
		byID: make(map[ID]*node),
		detector: detector.New(detector.Config{
			Self: cfg.Self, Fill: cfg.Fill, LagTime: cfg.LagTime, PreferReads: cfg.PreferReads,
		}),
		pacing:   pacing{limit: cfg.MaxInflight},
		forwards: forwards{open: make(map[int64]*proposal)},
		log:      appliedLog{maxBytes: cfg.LogBytes, maxSeqns: cfg.LogSeqns},
		win:      newWindow(st.Applied, cfg.Alpha),
	}

	m.self = m.addNode(cfg.Self, m.detector.Self())
	m.startAt(st)
	if others := len(m.nodes) - 1; others > 0 {
		m.catchUp.sourceTurn = 1 + m.rand.IntN(others) // so that not all followers choose the same member
	}
	return m, nil
}

func (cfg Config) withDefaults() Config {
	def := func(v *int64, d int64) {
		if *v == 0 {
			*v = d
		}
	}

	def(&cfg.Alpha, DefaultAlpha)
	def((*int64)(&cfg.Fill), int64(DefaultFill))
	def((*int64)(&cfg.ReadLease), int64(cfg.Fill)/4*3)
	cfg.ReadLease = min(cfg.ReadLease, cfg.Fill)
	def((*int64)(&cfg.Timeout), int64(DefaultTimeout))
	if cfg.PreferReads {
		def((*int64)(&cfg.LeaseIdle), math.MaxInt64)
	}

	def((*int64)(&cfg.LeaseIdle), detector.CalmFills*int64(cfg.Fill))
	def((*int64)(&cfg.LagTime), int64(max(detector.DefaultLagTime, 8*cfg.Fill)))
	def((*int64)(&cfg.Tick), int64(defaultTick))
	def(&cfg.MaxInflight, defaultMaxInflight)
	def(&cfg.LogBytes, DefaultLogBytes)
	def(&cfg.LogSeqns, 64*cfg.Alpha)
	return cfg
}

func (st *State) validate(alpha int64) error {
	if st.Applied < 0 || len(st.Configs) == 0 || st.Configs[0].From > st.Applied+1 {
		return errors.New("consensus: the state has no membership for its next seqn")
	}
	last := int64(-1 << 62)
	for _, ms := range st.Configs {
		if ms.From <= last || ms.From > st.Applied+alpha || len(ms.Members) == 0 || len(ms.Members) > MaxMembers {
			return fmt.Errorf("consensus: the state has an invalid membership at seqn %d", ms.From)
		}
		last = ms.From
	}
	return nil
}

// startAt sets the state to st.
func (m *Machine) startAt(st State) {
	m.applied, m.learnedIndex, m.yielded, m.progressAt = st.Applied, st.Applied, st.Applied, m.now
	m.highestInUse = max(m.highestInUse, st.Applied)
	m.win.advance(st.Applied + 1)
	m.chosen = slices.DeleteFunc(m.chosen, func(s int64) bool { return s < m.win.lo })
	m.next, m.lastNominated = max(m.next, st.Applied+1), max(m.lastNominated, st.Applied)
	m.log.reset(st.Applied)
	m.setConfigs(nil, st.Configs)
	m.raiseLearned()
}

// advanceClock sets the time to that of an input. If the input is late, after a gap or after a tick
// was due, this node itself was paused, and does not blame the others for their silence.
func (m *Machine) advanceClock(now int64) {
	paused := max(0, now-max(m.now, m.beats.tickDue)-int64(m.cfg.Tick))
	if m.now == 0 { // the first input
		m.progressAt, paused = now, 0
	}
	m.progressAt += paused
	m.takeRest(now)
	m.now = max(m.now, now)
	m.detector.SetTime(m.now, paused)
}

// LinkUp says that there is an authenticated connection to id.
func (m *Machine) LinkUp(now int64, id ID) {
	m.advanceClock(now)
	x := m.nodeByID(id)
	if x == m.self {
		return
	}
	x.vouched, x.told, x.sub = false, 0, subscription{}
	x.retired = false
	x.SetLinked(true)
	m.resetRepeatCounts()
	m.sendDueBeats()
	m.sendBeat(x)
	m.announceRetirement(x)
}

// LinkDown says that the connection to id ended. The driver must not pass in messages from it
// afterwards.
func (m *Machine) LinkDown(now int64, id ID) {
	m.advanceClock(now)
	x := m.byID[id]
	if x == nil || !x.IsLinked() {
		return
	}
	x.SetLinked(false)
	clear(x.out)
	x.out, x.urgent, x.sub = x.out[:0], false, subscription{}
	m.endForwardsTo(x)
	m.dropFutureMessages(x)
	m.answerEarlyInvites()
	m.sendDueBeats()
	m.forgetNodes()
}

// Vouch says whether the linked node id is registered with an address in the tree. Only then are values
// accepted from a node that is not a member.
func (m *Machine) Vouch(id ID, known bool) {
	if x := m.byID[id]; x != nil {
		x.vouched = known
	}
}

// Propose requests that mutation is added to the log. The mutation must not be empty, and must not
// be modified. The outcome is a Done with that key, at since + Config.Timeout at the latest. since
// is the time at which the driver took the request, and may be earlier than the last input.
func (m *Machine) Propose(since int64, key uint64, mutation []byte) {
	m.proposeOwn(since, &proposal{key: key, value: mutation})
}

// ProposeRepeatable is Propose for a mutation that takes effect once, however often it is in the log.
// If it was forwarded to a member that fails, another member gets it: see Done.Resent.
func (m *Machine) ProposeRepeatable(since int64, key uint64, mutation []byte) {
	m.proposeOwn(since, &proposal{key: key, value: mutation, repeatable: true})
}

func (m *Machine) proposeOwn(since int64, p *proposal) {
	m.advanceClock(since)
	if len(p.value) == 0 {
		panic("consensus: an empty mutation")
	}
	m.queueProposal(since, p)
}

// Read requests a linearizable read. The outcome is a Done with that key, after Config.Timeout at
// the latest. If it is OK, the store at that moment has every write that was acknowledged, or shown
// to a reader, before Read. A driver needs it only while no read lease holds. Otherwise it
// reads the store without the machine: see ReadUntil.
func (m *Machine) Read(now int64, key uint64) {
	m.NoteReads(now)
	if len(m.reading.waiting) == 0 {
		m.reading.deadline = m.now + int64(m.cfg.Timeout)
	}
	m.reading.waiting = append(m.reading.waiting, key)
}

// lastToApply returns the seqn up to which learned entries are applied. It holds back the nops above the
// highest entry in use, because applying them would advance the window, and let members skip still more
// slots. The exception is nops that another node has already applied. Without that exception, a node
// that knows no live member would be stuck, since it would never hear that later entries are in use.
func (m *Machine) lastToApply() int64 {
	use := m.highestInUse
	for i := 0; use < m.learnedIndex && i < len(m.nodes); i++ {
		if x := m.nodes[i]; m.trustsValuesOf(x) {
			use = max(use, x.Applied())
		}
	}
	return min(m.learnedIndex, use)
}

// Entries returns the mutations that are learned and not applied, in order. The result to is the
// last seqn to apply, and all seqns through it without an entry are nops. If ok, the driver must
// apply the entries and call Applied before any other method. Then it calls Entries again, since
// there may be more. entries is valid until Applied.
func (m *Machine) Entries() (entries []Entry, to int64, ok bool) {
	m.nominateQueued()
	m.skipUnused()
	m.tellSkips()
	m.fillAhead()
	m.announceChosen()
	to = m.lastToApply()
	if to <= m.applied {
		return nil, 0, false
	}

	m.yielded = to
	for s, in := range m.win.instances(m.applied+1, to) {
		if in.value != nil {
			m.entries = append(m.entries, Entry{Seqn: s, Value: in.value})
		}
	}
	return m.entries, m.yielded, true
}

// Applied says that the driver applied everything that Entries returned. codes are the results of
// the entries. changes are the voters (the ids in /ctl/cal with an address) after each seqn at
// which they changed. They take effect alpha seqns later.
func (m *Machine) Applied(now int64, codes []int32, changes []Membership) {
	m.advanceClock(now)
	if len(codes) != len(m.entries) {
		panic("consensus: a result is missing")
	}

	for i, e := range m.entries {
		m.log.add(e)
		if p := m.win.at(e.Seqn).prop; p != nil {
			m.endProposal(p, OK, e.Seqn, codes[i])
			p.value = nil
		}
	}

	m.writes[0] += int64(len(m.entries))
	m.distance.all += weightOfWrite * int64(len(m.entries))
	clear(m.entries)
	m.entries = m.entries[:0]
	m.applied = m.yielded
	m.endBackoff()
	m.win.advance(m.applied + 1)
	m.log.trim(m.applied)
	m.changeConfigs(changes)
	m.handleFutureMessages()
	m.answerAwaited()
	m.answerReads()
}

// changeConfigs adds a config for each applied membership change, and drops the configs that end before
// the window. It marks the first seqn of each new config as in use. So the members skip their slots up
// to there at once, and the change takes effect without waiting for more writes.
func (m *Machine) changeConfigs(changes []Membership) {
	if len(changes) == 0 && m.configs.ended(m.win.lo) == 0 {
		return
	}
	added := make([]Membership, len(changes))
	for i, ms := range changes {
		if ms.From > m.applied {
			panic("consensus: a change of membership that was not applied")
		}
		added[i] = Membership{From: ms.From + m.cfg.Alpha, Members: ms.Members}
		m.noteUse(ms.From+m.cfg.Alpha, m.self)
	}

	m.setConfigs(m.configs, added)
	m.sendDueBeats()
	for _, x := range m.nodes {
		x.wantSkip = true
	}
}

// Restore says that a snapshot was installed. Proposals that this node nominated at seqns which the
// snapshot covers end as Unknown. The promises and votes above the snapshot remain. Restore returns an
// error if st is not ahead of this node.
func (m *Machine) Restore(now int64, st State) error {
	m.advanceClock(now)
	if err := st.validate(m.cfg.Alpha); err != nil {
		return err
	}
	if st.Applied <= m.applied {
		return fmt.Errorf("consensus: the snapshot at seqn %d is not ahead of the applied seqn %d", st.Applied, m.applied)
	}

	for s, in := range m.win.instances(m.win.lo, min(st.Applied, m.win.hi)) {
		if in.prop == nil {
			continue
		}
		if !m.win.isLearned(s) {
			m.proposals.inflight -= int64(len(in.prop.value))
		}
		m.endProposal(in.prop, Unknown, 0, 0)
	}

	m.startAt(st)
	m.out.Snapshot = ""
	m.copying.noteCopy(m.now)
	m.handleFutureMessages()
	m.answerAwaited()
	m.answerReads()
	return nil
}

// Take moves the collected output to out.
func (m *Machine) Take(out *Output) {
	m.askForReads()
	for _, x := range m.nodes {
		if x.wantBeat {
			m.sendBeat(x)
		}
	}

	if m.catchUp.lackingFrom != nil || m.catchUp.source != nil {
		m.requestStream()
	}
	m.streamApplied()
	out.Done = append(out.Done[:0], m.out.Done...)
	out.Snapshot = m.out.Snapshot
	clear(m.out.Done)
	m.out.Done, m.out.Snapshot = m.out.Done[:0], ""
	out.Messages = out.Messages[:0]

	for _, x := range m.nodes {
		clear(x.spare)
		x.spare = x.spare[:0]
		if !x.urgent {
			continue
		}
		x.out, x.spare, x.urgent, x.sentAt = x.spare, x.out, false, m.now
		out.Messages = append(out.Messages, Outbound{To: x.id, Msgs: x.spare})
	}
}
