package render

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"reflect"
	"strings"
	"text/template"

	"go.yaml.in/yaml/v4"
)

// number is a JSON number in its original spelling. Zero is stored as "", so that templates treat it as
// false.
type number string

// spelling has the forms of a number that a file writes in a way that the type number cannot hold: 0.0, or
// YAML's 0640, 0x1F and 1_000.
type spelling struct {
	value            number // for comparisons and arithmetic
	text, json, yaml string // for the output, toJson and toYaml
}

// spelledNumber is a number with its spelling. It is a slice, because text/template takes a struct for true, and
// zero has to be false. So the slice is empty for zero, and its one element lies beyond its length.
type spelledNumber []spelling

func newSpelledNumber(s spelling) spelledNumber {
	if s.value == "" {
		return spelledNumber{s}[:0]
	}
	return spelledNumber{s}
}

func (n spelledNumber) spelling() spelling { return n[:1][0] }

func (n spelledNumber) String() string { return n.spelling().text }

// Format prints the spelling where a number prints its digits, and otherwise formats the value.
func (n spelledNumber) Format(f fmt.State, verb rune) {
	if printsDigits(f, verb) {
		number(n.String()).Format(f, verb)
	} else {
		n.spelling().value.Format(f, verb)
	}
}

// MarshalJSON implements json.Marshaler.
func (n spelledNumber) MarshalJSON() ([]byte, error) { return []byte(n.spelling().json), nil }

// MarshalYAML implements yaml.Marshaler.
func (n spelledNumber) MarshalYAML() (any, error) {
	return &yaml.Node{Kind: yaml.ScalarNode, Value: n.spelling().yaml}, nil
}

// withoutSpelling returns the value of a spelledNumber, and anything else unchanged.
func withoutSpelling(v any) any {
	if n, ok := v.(spelledNumber); ok {
		return n.spelling().value
	}
	return v
}

// newNumber converts the digits of a JSON number.
func newNumber(digits string) number {
	if mantissa, _, _ := strings.Cut(strings.ToLower(digits), "e"); strings.Trim(mantissa, "-0.") == "" {
		return ""
	}
	return number(digits)
}

// withNumbers recursively converts every json.Number in v to a number.
func withNumbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		digits, n := v.String(), newNumber(v.String())
		if n.String() != digits {
			return newSpelledNumber(spelling{value: n, text: digits, json: digits, yaml: number(digits).inYAML()})
		}
		return n
	case []any:
		for i := range v {
			v[i] = withNumbers(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = withNumbers(v[key])
		}
	}
	return v
}

func (n number) String() string { return cmp.Or(string(n), "0") }

// Format prints the digits for %s, and for %v without a precision. It prints an integer exactly for %d,
// %o and %x, and otherwise formats the number as a float64.
func (n number) Format(f fmt.State, verb rune) {
	switch {
	case printsDigits(f, verb):
		fmt.Fprintf(f, fmt.FormatString(f, 's'), n.String())
		return
	case verb == 'd', verb == 'o', verb == 'x', verb == 'X':
		if i, ok := new(big.Int).SetString(n.String(), 10); ok {
			fmt.Fprintf(f, fmt.FormatString(f, verb), i)
			return
		}
	}
	fmt.Fprintf(f, fmt.FormatString(f, verb), n.toFloat())
}

func printsDigits(f fmt.State, verb rune) bool {
	_, isRounded := f.Precision()
	return verb == 's' || verb == 'v' && !isRounded
}

// MarshalJSON implements json.Marshaler.
func (n number) MarshalJSON() ([]byte, error) { return []byte(n.String()), nil }

// MarshalYAML implements yaml.Marshaler.
func (n number) MarshalYAML() (any, error) {
	return &yaml.Node{Kind: yaml.ScalarNode, Value: n.inYAML()}, nil
}

// inYAML returns the number as YAML. For readers of YAML 1.1, an exponent needs a point and a sign.
func (n number) inYAML() string {
	digits, exponent, hasExponent := strings.Cut(strings.ToLower(n.String()), "e")
	if !hasExponent {
		return digits
	}
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	if !strings.ContainsAny(exponent, "+-") {
		exponent = "+" + exponent
	}
	return digits + "e" + exponent
}

func (n number) toFloat() float64 {
	f, _ := json.Number(n.String()).Float64() // infinite if it is too large
	return f
}

// comparisonFunctions returns replacements for text/template's eq, ne, lt, le, gt and ge. They compare
// JSON numbers by value, with each other and with Go numbers, and pass other types to the built-in
// functions.
func comparisonFunctions() template.FuncMap {
	funcs := template.FuncMap{}
	for _, name := range []string{"ne", "lt", "le", "gt", "ge"} {
		funcs[name] = newComparison(name)
	}

	equal := newComparison("eq")
	funcs["eq"] = func(a any, others ...any) (bool, error) {
		if len(others) == 0 {
			return false, errors.New("missing argument for comparison")
		}
		for _, b := range others {
			if is, err := equal(a, b); is || err != nil {
				return is, err
			}
		}
		return false, nil
	}
	return funcs
}

func newComparison(name string) func(a, b any) (bool, error) {
	builtin := template.Must(template.New(name).Parse("{{" + name + " (index . 0) (index . 1)}}"))
	return func(a, b any) (bool, error) {
		operands := []any{a, b}
		if order, ok := compareNumbers(withoutSpelling(a), withoutSpelling(b)); ok {
			operands = []any{order, 0}
		}
		for i, operand := range operands {
			if n, ok := operand.(spelledNumber); ok { // it is compared with a text
				operands[i] = n.String()
			}
		}
		var result strings.Builder
		err := builtin.Execute(&result, operands)
		for inner := err; inner != nil; inner = errors.Unwrap(inner) {
			err = inner // strip the wrappers, which name this helper template
		}
		return result.String() == "true", err
	}
}

// compareNumbers compares two numbers. ok is false unless at least one of them is a JSON number.
func compareNumbers(a, b any) (order int, ok bool) {
	_, ofJSON := a.(number)
	if _, too := b.(number); !ofJSON && !too {
		return 0, false
	}
	binary := reflect.ValueOf(a).CanFloat() || reflect.ValueOf(b).CanFloat()
	x, y := toBig(a, binary), toBig(b, binary)
	if x == nil || y == nil {
		return 0, false
	}
	return x.Cmp(y), true
}

// toBig returns the value of a number, or nil for anything else. If binary is set, a JSON number is
// first rounded to float64, like a constant in a template.
func toBig(v any, binary bool) *big.Float {
	n, ofJSON := v.(number)
	r := reflect.ValueOf(v)
	switch {
	case ofJSON && binary:
		return new(big.Float).SetFloat64(n.toFloat())
	case ofJSON:
		f, _, err := big.ParseFloat(n.String(), 10, 1024, big.ToNearestEven)
		if err != nil {
			return nil
		}
		return f
	case r.CanFloat():
		return new(big.Float).SetFloat64(r.Float())
	case r.CanInt():
		return new(big.Float).SetInt64(r.Int())
	case r.CanUint():
		return new(big.Float).SetUint64(r.Uint())
	}
	return nil
}
