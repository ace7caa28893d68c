// Package quantity reads numbers and times that people write in flags, settings, environment
// variables and files of the tree. An ambiguous text is an error that shows the right form.
package quantity

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/internal/text/lazy"
)

// errOctal is the error of a number such as 0100, which is 64 in some languages and 100 for most
// people.
var errOctal = errors.New("a leading zero can mean octal: leave it out, or write 0o for octal")

// ParseInt reads a whole number as Go writes it: 100, 1_000, 0x1f, 0o17. Its errors are errOctal
// and those of strconv.
func ParseInt(text string, bits int) (int64, error) {
	return parseWhole(text, bits, strconv.ParseInt)
}

// ParseUint is ParseInt for unsigned numbers.
func ParseUint(text string, bits int) (uint64, error) {
	return parseWhole(text, bits, strconv.ParseUint)
}

var leadingZero = lazy.Regexp(`^[+-]?0[0-9_]+$`)

func parseWhole[T int64 | uint64](text string, bits int, parse func(string, int, int) (T, error)) (T, error) {
	if !leadingZero().MatchString(text) {
		return parse(text, 0, bits)
	}
	text = strings.ReplaceAll(text, "_", "")
	n, err := parse(text, 10, bits)
	if octal, octalErr := parse(text, 8, 64); octalErr == nil && octal != n {
		return 0, errOctal
	}
	return n, err
}

// ParseDuration reads a duration as Go writes it, 1h30m or 500ms, and also in days and weeks: 30d, 2w.
func ParseDuration(text string) (time.Duration, error) {
	return parseTime(text, "write it as in 500ms, 90s, 12h or 30d", parseUnits)
}

// ParseSeconds is ParseDuration for settings where a number without a unit means seconds.
func ParseSeconds(text string) (time.Duration, error) {
	return parseTime(text, "write seconds, as in 90, or a unit, as in 500ms, 90s or 12h", parseSecondsOrUnits)
}

// days matches the units that time.ParseDuration lacks.
var days = lazy.Regexp(`([0-9.]+)([dw])`)

func parseUnits(text string) (time.Duration, bool) {
	text = days().ReplaceAllStringFunc(strings.TrimSpace(text), func(part string) string {
		n, err := strconv.ParseFloat(part[:len(part)-1], 64)
		if err != nil {
			return part // as in 1.2.5d, which is not a duration
		}
		if part[len(part)-1] == 'w' {
			n *= 7
		}
		return strconv.FormatFloat(n*24, 'f', -1, 64) + "h"
	})
	d, err := time.ParseDuration(text)
	return d, err == nil
}

// minutesAndSeconds matches a time such as 1m30.
var minutesAndSeconds = lazy.Regexp(`m[0-9.]+$`)

func parseSecondsOrUnits(text string) (time.Duration, bool) {
	text = strings.TrimSpace(text)
	if n, err := strconv.ParseFloat(text, 64); err == nil && math.Abs(n) < 1e9 {
		return time.Duration(n * float64(time.Second)), true
	}
	if minutesAndSeconds().MatchString(text) {
		text += "s"
	}
	return parseUnits(text)
}

// thousands matches a comma that probably separates thousands, as in 1,000.
var thousands = lazy.Regexp(`[1-9][0-9]*,[0-9]{3}(?:[^0-9]|$)`)

// decimalComma returns the text with a point in place of its decimal comma. It reports whether
// there is one.
func decimalComma(text string) (point string, ok bool) {
	return strings.Replace(text, ",", ".", 1), strings.Contains(text, ",") && !thousands().MatchString(text)
}

// parseTime calls parse. If that rejects the text, the error shows the right form. For a decimal
// comma, that is the same text with a point.
func parseTime(text, form string, parse func(string) (time.Duration, bool)) (time.Duration, error) {
	if d, ok := parse(text); ok {
		return d, nil
	}
	if point, isDecimal := decimalComma(text); isDecimal {
		if _, ok := parse(point); ok {
			return 0, fmt.Errorf("%.40q has a comma: write %s", text, point)
		}
	}
	return 0, fmt.Errorf("%.40q is not a duration: %s", text, form)
}
