package quantity

import (
	"strings"
	"testing"
	"time"
)

// berlin returns a zone whose clocks go forward at 2026-03-29T01:00:00Z, and back at
// 2026-10-25T01:00:00Z.
func berlin(t *testing.T) *time.Location {
	t.Helper()
	loc, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	return loc
}

func TestParsePast(t *testing.T) {
	now := time.Date(2026, 10, 2, 13, 4, 5, 0, berlin(t))
	for text, want := range map[string]string{
		"2026-10-01T12:00:00Z":      "2026-10-01T12:00:00Z",
		"2026-10-01T12:00:00.5Z":    "2026-10-01T12:00:00.5Z",
		"2026-10-01T12:00:00-05:00": "2026-10-01T17:00:00Z",
		"2026-10-01 12:00:00 -0500": "2026-10-01T17:00:00Z",
		"2026-10-01T12:00:00,5+00":  "2026-10-01T12:00:00.5Z",
		"2026-10-01 12:00:00-05":    "2026-10-01T17:00:00Z",
		"2026-10-01t12:00:00z":      "2026-10-01T12:00:00Z",
		"Yesterday 14:00\r":         "2026-10-01T12:00:00Z",
		"2026-10-01 12:00 UTC":      "2026-10-01T12:00:00Z",
		"2026-10-01T12:00":          "2026-10-01T10:00:00Z",
		" 2026-10-01  12:00:00 ":    "2026-10-01T10:00:00Z",
		"2026-01-01 12:00":          "2026-01-01T11:00:00Z",
		"yesterday 14:00":           "2026-10-01T12:00:00Z",
		"yesterday 23:30:15 UTC":    "2026-10-01T23:30:15Z",
		"today 9:00":                "2026-10-02T07:00:00Z",
		"13:04:05":                  "2026-10-02T11:04:05Z",
		"2h":                        "2026-10-02T09:04:05Z",
		"10m ago":                   "2026-10-02T10:54:05Z",
		"1d2h":                      "2026-10-01T09:04:05Z",
		"0s":                        "2026-10-02T11:04:05Z",
		"2026-03-29 01:59":          "2026-03-29T00:59:00Z",
		"2026-03-29 03:00":          "2026-03-29T01:00:00Z",
		"2025-10-26 03:00":          "2025-10-26T02:00:00Z",
		"2025-10-26 02:30 +0100":    "2025-10-26T01:30:00Z",
	} {
		if got, err := ParsePast(text, now); err != nil || got.UTC().Format(time.RFC3339Nano) != want {
			t.Errorf("%q: %v, %v; want %s", text, got, err, want)
		}
	}

	for text, want := range map[string]string{
		"":                          `is not a time like "yesterday 14:00"`,
		"noon":                      `is not a time like "yesterday 14:00"`,
		"-2h":                       `is not a time like "yesterday 14:00"`,
		"2pm":                       `is not a time like "yesterday 14:00"`,
		"10/12/2026 14:00":          `is not a time like "yesterday 14:00"`,
		"2026-10-01 14:00 CET":      `is not a time like "yesterday 14:00"`,
		"2026-13-01T12:00:00Z":      `is not a time like "yesterday 14:00"`,
		"2026-10-01 24:00":          `is not a time like "yesterday 14:00"`,
		"2026-10-01 12:00:00+99:00": `is not a time like "yesterday 14:00"`,
		"yesterday":                 `a whole day: add the time, in quotes, as in "yesterday 14:00"`,
		"2026-10-01":                `a whole day: add the time, in quotes, as in "2026-10-01 14:00"`,
		"1700000000":                `is a revision or a Unix time`,
		"0001-01-01T00:00:00Z":      `is the zero time, which stands for a missing time`,
		"10":                        `has no unit: for minutes write 10m`,
		"14:00":                     `2026-10-02T14:00:00+02:00 is in the future, since it is 2026-10-02T13:04:05+02:00 now; for the day before write "yesterday 14:00"`,
		"2026-10-02 13:30":          `is in the future, since it is 2026-10-02T13:04:05+02:00 now; without a zone a time is local: for UTC write 2026-10-02T13:30:00Z`,
		"2026-10-02T11:04:06Z":      `is in the future`,
		"2026-03-29 02:30":          `was skipped when the clocks were changed: write it with a zone, as in 2026-03-29T0`,
		"2025-10-26 02:30":          `occurred twice when the clocks were changed: write 2025-10-26T02:30:00+02:00 or 2025-10-26T02:30:00+01:00`,
	} {
		if got, err := ParsePast(text, now); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, %v; want an error with %q", text, got, err, want)
		}
	}
}

// A day before a change of the clocks has 23 or 25 hours. Of a time that is there twice, the second
// can be in the future.
func TestParsePastWhenClocksChange(t *testing.T) {
	loc := berlin(t)
	for _, c := range []struct{ now, text, want string }{
		{"2026-03-29T12:00:00+02:00", "yesterday 12:00", "2026-03-28T11:00:00Z"},
		{"2026-03-29T12:00:00+02:00", "24h", "2026-03-28T10:00:00Z"},
		{"2026-10-25T12:00:00+01:00", "yesterday 12:00", "2026-10-24T10:00:00Z"},
		{"2026-10-25T02:45:00+02:00", "02:30", "2026-10-25T00:30:00Z"},
		{"2026-10-25T02:15:00+01:00", "02:30", "2026-10-25T00:30:00Z"},
	} {
		now, err := time.Parse(time.RFC3339, c.now)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := ParsePast(c.text, now.In(loc)); err != nil || got.UTC().Format(time.RFC3339) != c.want {
			t.Errorf("%q at %s: %v, %v; want %s", c.text, c.now, got, err, c.want)
		}
	}
}

// A local time is one of the zone in brackets, or else of TZ. If that is unknown, it is refused.
func TestParsePastInZone(t *testing.T) {
	now := time.Date(2026, 12, 1, 2, 0, 0, 0, time.UTC)
	for _, c := range []struct{ text, tz, want string }{
		{"14:00 [America/New_York]", "", "2026-11-30T19:00:00Z"},
		{"01:00Z [America/New_York]", "", "2026-12-01T01:00:00Z"},
		{"2026-11-01 01:30 [America/New_York]", "", "occurred twice"},
		{"01:00 [Mars/Olympus]", "", `"Mars/Olympus" is not the name of a time zone`},
		{"01:00 [Local]", "", `"Local" is not the name of a time zone`},
		{"1h [Mars/Olympus]", "", "2026-12-01T01:00:00Z"},
		{"01:00", "CET-1CEST", `TZ="CET-1CEST" is not the name of a time zone`},
		{"01:00", ":UTC", "2026-12-01T01:00:00Z"},
		{"01:00", "UTC+0", "2026-12-01T01:00:00Z"},
		{"01:00", "GMT-00:00", "2026-12-01T01:00:00Z"},
		{"01:00", "<+00>0", "2026-12-01T01:00:00Z"},
		{"01:00", "Etc/UTC", "2026-12-01T01:00:00Z"},
		{"01:00", "GMT0BST", "is not the name of a time zone"},
		{"01:00", "UTC+0:30", "is not the name of a time zone"},
		{"01:00+01", "CET-1CEST", "2026-12-01T00:00:00Z"},
		{"1h", "CET-1CEST", "2026-12-01T01:00:00Z"},
	} {
		at, err := ParsePastIn(c.text, now, c.tz)
		got := at.UTC().Format(time.RFC3339)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%q with TZ=%s: got %s, want %s", c.text, c.tz, got, c.want)
		}
	}
}
