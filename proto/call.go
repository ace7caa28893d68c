package proto

import (
	"fmt"

	"github.com/ha/doozer/internal/sys/fields"
)

// The bits of Call.Has. Bit n is field n of a Request.
const (
	HasTag      = 1 << 1
	HasVerb     = 1 << 2
	HasPath     = 1 << 4
	HasValue    = 1 << 5
	HasOtherTag = 1 << 6
	HasOffset   = 1 << 7
	HasLimit    = 1 << 8
	HasRev      = 1 << 9
	HasSession  = 1 << 16
	HasLocal    = 1 << 17
	HasSteps    = 1 << 18
	HasDurable  = 1 << 19
	HasJournal  = 1 << 20
	HasPage     = 1 << 21
	HasFull     = 1 << 22
	HasID       = 1 << 23
	HasStamp    = 1 << 24
	HasPrevious = 1 << 25
	HasUntil    = 1 << 26
	HasPlace    = 1 << 27
	HasPast     = 1 << 28
	HasTime     = 1 << 29

	HasCommandTag = 1 << 31
)

// Call is a flat Request. The generated message has a pointer for each optional number, and allocates
// each one that is set. Call allocates only when it needs room for more steps. Its byte slices are parts
// of the decoded frame.
type Call struct {
	Has      uint32 // a bit set of the fields that are present: HasTag, HasVerb, ...
	Verb     Request_Verb
	Tag      int32
	OtherTag int32
	Offset   int32
	Limit    int32
	Rev      int64
	Local    bool
	Durable  bool
	Full     bool
	Previous bool
	Until    int64
	Place    int64
	Past     bool
	Time     int64
	Path     []byte
	Value    []byte
	Session  []byte
	Journal  []byte
	Page     []byte     // the encoded Page, for CallPage.Decode
	Steps    []CallStep // valid until the next Decode

	ID, Stamp  []byte
	CommandTag []byte
	Reason     []byte // why the change is made; this field has no bit in Has
	NoValue    bool   // this field has no bit in Has

	// These fields have no bits in Has.
	Holder    Request_Holder
	Instances bool
	Program   []byte
	Mirror    []byte
	Unlisted  bool
}

// keepSteps is how many steps a Call keeps memory for. Longer transactions are rare.
const keepSteps = 128

// Forget drops the references to the frame.
func (c *Call) Forget() {
	steps := c.Steps[:cap(c.Steps)]
	if len(steps) > 2*keepSteps {
		steps = nil
	}
	clear(steps)
	*c = Call{Steps: steps[:0]}
}

// All reports whether all fields in bits are set.
func (c *Call) All(bits uint32) bool { return c.Has&bits == bits }

// Decode decodes the Request in frame. It accepts the same messages as Request.UnmarshalVT, except field
// numbers beyond the wire format. A field that occurs again replaces the earlier value, except for
// steps, which are appended.
func (c *Call) Decode(frame []byte) error {
	*c = Call{Steps: c.Steps[:0]}
	r := fields.Read(frame)
	for r.Next() {
		switch r.Number {
		case 1:
			c.Tag = int32(r.Varint())
		case 2:
			c.Verb = Request_Verb(r.Varint())
		case 4:
			c.Path = r.Bytes()
		case 5:
			c.Value = r.Bytes()
		case 6:
			c.OtherTag = int32(r.Varint())
		case 7:
			c.Offset = int32(r.Varint())
		case 8:
			c.Limit = int32(r.Varint())
		case 9:
			c.Rev = int64(r.Varint())
		case 16:
			c.Session = r.Bytes()
		case 17:
			c.Local = r.Varint() != 0
		case 18:
			if err := c.nextStep().decode(r.Bytes()); err != nil {
				r.Fail(err)
			}
		case 19:
			c.Durable = r.Varint() != 0
		case 20:
			c.Journal = r.Bytes()
		case 21:
			c.Page = r.Bytes()
		case 22:
			c.Full = r.Varint() != 0
		case 23:
			c.ID = r.Bytes()
		case 24:
			c.Stamp = r.Bytes()
		case 25:
			c.Previous = r.Varint() != 0
		case 26:
			c.Until = int64(r.Varint())
		case 27:
			c.Place = int64(r.Varint())
		case 28:
			c.Past = r.Varint() != 0
		case 29:
			c.Time = int64(r.Varint())
		case 31:
			c.CommandTag = r.Bytes()
		case 32:
			c.Reason = r.Bytes()
		case 33:
			c.NoValue = r.Varint() != 0
		case 34:
			c.Holder = Request_Holder(r.Varint())
		case 35:
			c.Instances = r.Varint() != 0
		case 36:
			c.Program = r.Bytes()
		case 37:
			c.Mirror = r.Bytes()
		case 38:
			c.Unlisted = r.Varint() != 0
		default:
			continue
		}
		c.Has |= 1 << r.Number
	}

	if err := r.Err(); err != nil {
		return fmt.Errorf("request: %w", err)
	}
	return nil
}

// The bits of CallStep.Has. Bit n is field n of a Step.
const (
	StepHasKind  = 1 << 1
	StepHasPath  = 1 << 2
	StepHasValue = 1 << 3
	StepHasRev   = 1 << 4
	StepHasOf    = 1 << 5
	StepHasIs    = 1 << 6
	StepHasFrom  = 1 << 7
	StepHasTo    = 1 << 8
	StepHasNote  = 1 << 9
)

// CallStep is a Step with plain fields instead of pointers, as Call is for a Request.
type CallStep struct {
	Has   uint32
	Kind  Step_Kind
	Rev   int64
	Path  []byte
	Value []byte

	Of       Step_Property
	Is       int32
	From, To []byte

	Note []byte
}

// Changes reports whether the step can change the tree.
func (s *CallStep) Changes() bool {
	return s.Kind != Step_CHECK && s.Kind != Step_COMPARE && s.Kind != Step_COMPARE_RANGE
}

// Sets reports whether the step sets a file.
func (s *CallStep) Sets() bool { return s.Kind == Step_SET || s.Kind == Step_SET_PERSISTENT }

// nextStep adds a step. If there are too many, it keeps MaxSteps + 1 of them, so that the server
// notices.
func (c *Call) nextStep() *CallStep {
	if len(c.Steps) <= MaxSteps {
		c.Steps = append(c.Steps, CallStep{})
	}
	return &c.Steps[len(c.Steps)-1]
}

func (s *CallStep) decode(b []byte) error {
	*s = CallStep{}
	r := fields.Read(b)
	for r.Next() {
		switch r.Number {
		case 1:
			s.Kind = Step_Kind(r.Varint())
		case 2:
			s.Path = r.Bytes()
		case 3:
			s.Value = r.Bytes()
		case 4:
			s.Rev = int64(r.Varint())
		case 5:
			s.Of = Step_Property(r.Varint())
		case 6:
			s.Is = int32(r.Varint())
		case 7:
			s.From = r.Bytes()
		case 8:
			s.To = r.Bytes()
		case 9:
			s.Note = r.Bytes()
		default:
			continue
		}
		s.Has |= 1 << r.Number
	}
	return r.Err()
}

// CallPage is a Page with plain fields instead of pointers, as Call is for a Request.
type CallPage struct {
	From, To, After []byte
	Parts           int32
	Owner           []byte
}

// Decode decodes the page of a request.
func (p *CallPage) Decode(b []byte) error {
	*p = CallPage{}
	r := fields.Read(b)
	for r.Next() {
		switch r.Number {
		case 1:
			p.From = r.Bytes()
		case 2:
			p.To = r.Bytes()
		case 3:
			p.After = r.Bytes()
		case 4:
			p.Parts = int32(r.Varint())
		case 5:
			p.Owner = r.Bytes()
		}
	}

	if err := r.Err(); err != nil {
		return fmt.Errorf("page: %w", err)
	}
	return nil
}

// Has reports whether the request asks for a part, such as the count or the values.
func (p *CallPage) Has(part Page_Part) bool { return p.Parts&int32(part) != 0 }
