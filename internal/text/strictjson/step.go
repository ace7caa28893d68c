package strictjson

import (
	"fmt"

	"github.com/ha/doozer/store"
)

// StepKind is the part of a transaction's step that says what the step does, as HTTP and doozer txn take
// it in JSON. Its fields correspond to the keys of the step's JSON object.
type StepKind struct {
	Op       string // the operation, such as "set": a key of ops
	Of, Is   string // a comparison's property and operator, such as "rev" and "<"
	Not      bool   // negates the comparison
	From, To string // the bounds of a range: see store.Range
}

// Fields returns where the JSON fields go, for Read.
func (k *StepKind) Fields() map[string]any {
	return map[string]any{"op": &k.Op, "of": &k.Of, "is": &k.Is, "not": &k.Not, "from": &k.From, "to": &k.To}
}

var ops = map[string]store.Step{
	"check":          {Kind: store.Check},
	"set":            {Kind: store.Set},
	"set-persistent": {Kind: store.Set, Persistent: true},
	"del":            {Kind: store.Del},
	"compare":        {Kind: store.Compare},
	"compare-range":  {Kind: store.CompareRange},
	"del-range":      {Kind: store.DelRange},
}

var properties = map[string]store.Property{
	"rev": store.Rev, "created": store.Created, "writes": store.Writes, "value": store.Value, "files": store.Files,
}

var orders = map[string]store.Order{
	"<":  store.Less,
	"<=": store.Less | store.Equal,
	"=":  store.Equal,
	">=": store.Greater | store.Equal,
	">":  store.Greater,
	"!=": store.Less | store.Greater,
}

// Step returns the step without its path, revision and value. The errors wrap store.ErrBadStep.
func (k *StepKind) Step() (store.Step, error) {
	st, known := ops[k.Op]
	st.Of, st.Is, st.From, st.To = properties[k.Of], orders[k.Is], k.From, k.To
	compares := st.Kind == store.Compare || st.Kind == store.CompareRange
	switch {
	case !known:
		return st,
			fmt.Errorf("%w: op is %.20q, and has to be check, set, set-persistent, del, compare, compare-range or del-range",
				store.ErrBadStep, k.Op)
	case compares && st.Of == 0:
		return st, fmt.Errorf(`%w: the field "of" has %.20q: use rev, created, writes, value or files`,
			store.ErrBadStep, k.Of)
	case compares && st.Is == 0:
		return st, fmt.Errorf(`%w: the field "is" has %.20q: use <, <=, =, >=, > or !=`, store.ErrBadStep, k.Is)
	case !compares && (k.Of != "" || k.Is != "" || k.Not):
		return st, fmt.Errorf(`%w: only comparisons have the fields "of", "is" and "not"`, store.ErrBadStep)
	case st.Kind != store.CompareRange && st.Kind != store.DelRange && k.From+k.To != "":
		return st, fmt.Errorf(`%w: only ranges have the fields "from" and "to"`, store.ErrBadStep)
	}

	if k.Not {
		st.Is |= store.Not
	}
	return st, nil
}

// StepTakesValue reports whether a step has a value.
func StepTakesValue(st *store.Step) bool { return st.Kind == store.Set || st.Of == store.Value }
