package quantity

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestParseInt(t *testing.T) {
	for text, want := range map[string]int64{
		"0":     0,
		"100":   100,
		"-5":    -5,
		"+5":    5,
		"1_000": 1000,
		"0x1f":  31,
		"0o17":  15,
		"0b11":  3,
		"00":    0,
		"07":    7,
		"-007":  -7,
		"08":    8,
		"0099":  99,
	} {
		if n, err := ParseInt(text, 64); n != want || err != nil {
			t.Errorf("%q: %d, %v; want %d", text, n, err, want)
		}
	}

	for text, want := range map[string]error{
		"0100":  errOctal,
		"-010":  errOctal,
		"0644":  errOctal,
		"0_10":  errOctal,
		"":      strconv.ErrSyntax,
		"1,000": strconv.ErrSyntax,
		"1e6":   strconv.ErrSyntax,
		"128":   strconv.ErrRange,
		"0999":  strconv.ErrRange,
	} {
		if n, err := ParseInt(text, 8); !errors.Is(err, want) {
			t.Errorf("%q: %d, %v; want %v", text, n, err, want)
		}
	}
	if n, err := ParseUint("18446744073709551615", 64); n != 1<<64-1 || err != nil {
		t.Error(n, err)
	}
}

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0":      0,
		" 10s\n": 10 * time.Second,
		"1h30m":  90 * time.Minute,
		"30d":    720 * time.Hour,
		"2w1d":   360 * time.Hour,
		"1.5d":   36 * time.Hour,
		"1d12h":  36 * time.Hour,
		"-5s":    -5 * time.Second,
	} {
		if d, err := ParseDuration(text); d != want || err != nil {
			t.Errorf("%q: %v, %v; want %v", text, d, err, want)
		}
	}
	for _, text := range []string{"", "30", "1 minute", "d", "1h30", "1.2.3d", "1.2.5d", "nan", "999999999w"} {
		if d, err := ParseDuration(text); err == nil || !strings.Contains(err.Error(), "as in 500ms, 90s, 12h or 30d") {
			t.Errorf("%q: %v, %v", text, d, err)
		}
	}
}

func TestParseSeconds(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0":     0,
		"90":    90 * time.Second,
		"010":   10 * time.Second,
		".05":   50 * time.Millisecond,
		"1e3":   1000 * time.Second,
		"1m30":  90 * time.Second,
		"300m":  5 * time.Hour,
		"250ms": 250 * time.Millisecond,
	} {
		if d, err := ParseSeconds(text); d != want || err != nil {
			t.Errorf("%q: %v, %v; want %v", text, d, err, want)
		}
	}
	for text, want := range map[string]string{
		"1,5":        "write 1.5",
		"1,5s":       "write 1.5s",
		"0,500":      "write 0.500",
		"1,000":      "as in 90",
		"1000,000ms": "as in 90",
		"1h30":       "as in 90",
		"1s5":        "as in 90",
		"1 minute":   "as in 90",
		"nan":        "as in 90",
		"1e300":      "as in 90",
	} {
		if d, err := ParseSeconds(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, %v; want an error with %q", text, d, err, want)
		}
	}
}

func TestIntFlag(t *testing.T) {
	var n Int
	if err := n.Set("360_000"); err != nil || n != 360_000 || n.String() != "360000" {
		t.Error(n, err)
	}
	for text, want := range map[string]string{"0100": "octal", "x": "as in 1000", "99999999999999999999": "too large"} {
		if err := n.Set(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
