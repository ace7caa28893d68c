package render

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"text/template"

	"github.com/ha/doozer/internal/text/lazy"
)

// arithmeticFunctions returns the functions that calculate. They take numbers, and strings that contain
// a number.
func arithmeticFunctions() template.FuncMap {
	return template.FuncMap{
		"int":  toInteger,
		"add1": func(v any) (int64, error) { return onIntegers((*big.Int).Add, false)(v, 1) },
		"add":  onIntegers((*big.Int).Add, false),
		"sub":  onIntegers((*big.Int).Sub, false),
		"mul":  onIntegers((*big.Int).Mul, false),
		"div":  onIntegers((*big.Int).Quo, true),
		"mod":  onIntegers((*big.Int).Rem, true),
		"max":  onIntegers(func(z, x, y *big.Int) *big.Int { return z.SetInt64(max(x.Int64(), y.Int64())) }, false),
		"min":  onIntegers(func(z, x, y *big.Int) *big.Int { return z.SetInt64(min(x.Int64(), y.Int64())) }, false),
		"addf": onFractions((*big.Rat).Add, false),
		"subf": onFractions((*big.Rat).Sub, false),
		"mulf": onFractions((*big.Rat).Mul, false),
		"divf": onFractions((*big.Rat).Quo, true),
	}
}

var (
	errTooLarge     = errors.New("the number does not fit into 64 bits")
	errDivideByZero = errors.New("division by zero")
)

// decimal matches a number whose exponent is short enough to calculate with.
var decimal = lazy.Regexp(`^[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d{1,3})?$`)

// toFraction returns the exact value of a number. Its error does not repeat a text, which may be a
// secret.
func toFraction(v any) (*big.Rat, error) {
	if v == nil {
		return nil, errNull
	}
	if text := strings.TrimSpace(fmt.Sprint(withoutSpelling(v))); decimal().MatchString(text) {
		if r, ok := new(big.Rat).SetString(text); ok {
			return r, nil
		}
	}
	return nil, errors.New("an argument is not a number")
}

// toInteger returns a number without its fraction.
func toInteger(v any) (int64, error) {
	r, err := toFraction(v)
	if err != nil {
		return 0, err
	}
	return toInt64(new(big.Int).Quo(r.Num(), r.Denom()))
}

func toInt64(n *big.Int) (int64, error) {
	if !n.IsInt64() {
		return 0, errTooLarge
	}
	return n.Int64(), nil
}

// operands converts the arguments of an arithmetic function to exact numbers. If divides is true, a zero
// after the first argument is an error.
func operands(first any, others []any, divides bool) (all []*big.Rat, _ error) {
	for i, v := range append([]any{first}, others...) {
		r, err := toFraction(v)
		if err != nil {
			return nil, err
		}
		if divides && i > 0 && r.Sign() == 0 {
			return nil, errDivideByZero
		}
		all = append(all, r)
	}
	return all, nil
}

// onIntegers returns a function that applies an operation from left to right.
func onIntegers(apply func(z, x, y *big.Int) *big.Int, divides bool) func(any, ...any) (int64, error) {
	return func(first any, others ...any) (int64, error) {
		all, err := operands(first, others, divides)
		if err != nil {
			return 0, err
		}
		result := all[0].Num()
		for i, r := range all {
			switch {
			case !r.IsInt():
				return 0, errors.New("an argument has a fraction; drop it with int, or use addf, subf, mulf or divf")
			case !r.Num().IsInt64():
				return 0, errTooLarge
			case i > 0:
				result = apply(new(big.Int), result, r.Num())
			}
		}
		return toInt64(result)
	}
}

// onFractions is like onIntegers, but also accepts numbers with fractions. It rounds only the result,
// so 0.1 + 0.2 is 0.3.
func onFractions(apply func(z, x, y *big.Rat) *big.Rat, divides bool) func(any, ...any) (any, error) {
	return func(first any, others ...any) (any, error) {
		all, err := operands(first, others, divides)
		if err != nil {
			return nil, err
		}
		result := all[0]
		for _, r := range all[1:] {
			apply(result, result, r)
		}
		rounded, _ := result.Float64()
		if math.IsInf(rounded, 0) {
			return nil, errTooLarge
		}
		return newNumber(strconv.FormatFloat(rounded, 'f', -1, 64)), nil
	}
}
