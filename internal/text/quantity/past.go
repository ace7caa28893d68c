package quantity

import (
	"fmt"
	"strings"
	"time"

	"github.com/ha/doozer/internal/text/lazy"
)

// PastForms shows the forms that ParsePast reads, for help texts and errors.
const PastForms = `"yesterday 14:00", "2026-10-01 14:00", 2026-10-01T12:00:00Z or 10m`

// ParsePast reads a time up to now: a day and a time of the day, with or without a zone, or how long ago
// it was, as in 10m. The day defaults to today, and the zone to that of now. If clocks were changed, so
// that a local time occurred twice or never, the error shows how to write the intended one. The text can
// end with the name of the local zone in brackets, as in "14:00 [Europe/Berlin]".
func ParsePast(text string, now time.Time) (time.Time, error) {
	return ParsePastIn(text, now, "")
}

// ParsePastIn is ParsePast with a check of tz, the value of the variable TZ. now must be in the local
// zone. Go silently uses UTC for a TZ that it does not know, so a time without a zone is an error in
// that case.
func ParsePastIn(text string, now time.Time, tz string) (time.Time, error) {
	text = strings.Join(strings.Fields(text), " ")
	local, unknown := now.Location(), checkTZ(tz, now.Location())
	if rest, name, ok := strings.Cut(text, "["); ok && strings.HasSuffix(name, "]") {
		text = strings.TrimSpace(rest)
		if local, unknown = loadZone(strings.TrimSuffix(name, "]")); unknown == nil {
			now = now.In(local)
		}
	}

	if ago, err := ParseDuration(strings.TrimSuffix(text, " ago")); err == nil && ago >= 0 {
		return now.Add(-ago), nil
	}

	p := pastPattern().FindStringSubmatch(strings.ToLower(text))
	if p == nil {
		return time.Time{}, explainPast(text)
	}

	day, clock, zone := p[1]+p[2], p[3], p[4]
	if zone == "" && unknown != nil {
		return time.Time{}, unknown
	}
	loc, err := parseZone(zone, local)
	if err != nil {
		return time.Time{}, notPast(text)
	}

	date := day
	switch day {
	case "", "today":
		date = now.In(loc).Format(time.DateOnly)
	case "yesterday":
		year, month, today := now.In(loc).Date()
		date = time.Date(year, month, today-1, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
	}

	if strings.Count(clock, ":") == 1 {
		clock += ":00"
	}
	reading, err := time.Parse(time.DateTime, date+" "+clock)
	if err != nil {
		return time.Time{}, notPast(text)
	}

	t, err := findReading(text, reading, loc, now)
	if err == nil && t.IsZero() { // callers would take the zero time as "unset", and read the present
		return t, fmt.Errorf("%q is the zero time, which stands for a missing time: give a real one", text)
	}
	if err != nil || !t.After(now) {
		return t, err
	}

	err = fmt.Errorf("%s is in the future, since it is %s now", t.Format(time.RFC3339), now.Format(time.RFC3339))
	switch {
	case day == "":
		err = fmt.Errorf(`%w; for the day before write "yesterday %s"`, err, text)
	case zone == "":
		err = fmt.Errorf("%w; without a zone a time is local: for UTC write %s", err, reading.Format(time.RFC3339))
	}
	return time.Time{}, err
}

// pastPattern matches a day, a time of the day and a zone, in lower case. Only the time is
// required.
var pastPattern = lazy.Regexp(`^(?:(\d{4}-\d\d-\d\d)[t ]|(today|yesterday) )?` +
	`(\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?)(?: ?(z|utc|[+-]\d\d(?::?\d\d)?))?$`)

// namesUTC matches the values of TZ that mean UTC: its names, which a machine without zone files
// does not know, and POSIX's form with the offset 0 and no summer time.
var namesUTC = lazy.Regexp(`^(?i:(Etc/)?(UTC|UCT|GMT([+-]?0)?|Universal|Greenwich|Zulu|Z))$|` +
	`^([A-Za-z]{3,}|<[A-Za-z0-9+-]{3,}>)[+-]?0+(:0+){0,2}$`)

// checkTZ returns an error if the local zone is UTC only because Go has not understood TZ.
func checkTZ(tz string, local *time.Location) error {
	name := strings.TrimPrefix(tz, ":")
	if local.String() != "UTC" || name == "" || namesUTC().MatchString(name) {
		return nil
	}
	return fmt.Errorf("TZ=%.40q %s", tz, noZone)
}

// loadZone returns the zone of a name such as Europe/Berlin.
func loadZone(name string) (*time.Location, error) {
	loc, err := time.LoadLocation(name)
	if err != nil || name == "" || name == "Local" { // LoadLocation accepts "" and "Local", which name no zone
		return nil, fmt.Errorf("%.40q %s", name, noZone)
	}
	return loc, nil
}

const noZone = "is not the name of a time zone, such as Europe/Berlin: correct it, " +
	"or write the time with its zone, as in 2026-10-01T14:00:00+02:00"

// parseZone returns the location of an offset such as +02:00, or local if there is none.
func parseZone(zone string, local *time.Location) (*time.Location, error) {
	switch zone {
	case "":
		return local, nil
	case "z", "utc":
		return time.UTC, nil
	}
	digits := strings.Replace(zone, ":", "", 1)
	t, err := time.Parse("-0700"[:len(digits)], digits) // PostgreSQL leaves out the minutes
	if err != nil {
		return nil, err
	}
	_, offset := t.Zone()
	return time.FixedZone("", offset), nil
}

// findReading returns the instant at which wall clocks in loc showed the date and time of reading, whose
// own zone is UTC. If a clock change gives two such instants, it returns the first if the second is
// after now, and an error otherwise.
func findReading(text string, reading time.Time, loc *time.Location, now time.Time) (time.Time, error) {
	var found []time.Time
	for _, near := range []time.Duration{-24 * time.Hour, 24 * time.Hour} {
		_, offset := reading.Add(near).In(loc).Zone()
		t := reading.Add(-time.Duration(offset) * time.Second).In(loc)
		if _, is := t.Zone(); is != offset || len(found) > 0 && (found[0].Equal(t) || t.After(now)) {
			continue
		}
		found = append(found, t)
	}

	switch len(found) {
	case 0:
		after := time.Date(reading.Year(), reading.Month(), reading.Day(), reading.Hour(), reading.Minute(),
			reading.Second(), 0, loc)
		return time.Time{}, fmt.Errorf("%q was skipped when the clocks were changed: write it with a zone, as in %s",
			text, after.Format(time.RFC3339))
	case 1:
		return found[0], nil
	}
	return time.Time{}, fmt.Errorf("%q occurred twice when the clocks were changed: write %s or %s",
		text, found[0].Format(time.RFC3339), found[1].Format(time.RFC3339))
}

// explainPast returns the error for a text that matches none of the accepted forms of a time.
func explainPast(text string) error {
	if _, err := time.Parse(time.DateOnly, text); err == nil || text == "today" || text == "yesterday" {
		return fmt.Errorf(`%q is a whole day: add the time, in quotes, as in "%s 14:00"`, text, text)
	}
	if n, err := ParseInt(text, 64); err == nil && n >= 1e9 {
		return fmt.Errorf("%q is a revision or a Unix time: write a time like %s", text, PastForms)
	} else if err == nil && n >= 0 {
		return fmt.Errorf("%q has no unit: for minutes write %dm", text, n)
	}
	return notPast(text)
}

func notPast(text string) error {
	return fmt.Errorf("%.40q is not a time like %s", text, PastForms)
}
