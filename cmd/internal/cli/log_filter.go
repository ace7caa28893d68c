package cli

import (
	"errors"
	"flag"
	"strconv"
	"time"

	"github.com/ha/doozer/internal/text/quantity"
	"github.com/ha/doozer/proto"
)

// AddLogFlags adds the filters of "doozer log" and "doozer-backup log".
func AddLogFlags(fs *flag.FlagSet, f *proto.LogFilter) {
	timeInto := func(t *time.Time) func(string) error {
		return func(text string) (err error) {
			*t, err = ParsePast(text, time.Now())
			return err
		}
	}
	fs.Func("since", "only changes from this `time` on: "+quantity.PastForms, timeInto(&f.Since))
	fs.Func("until", "only changes up to this `time`", timeInto(&f.Until))
	fs.Func("from", "only changes from revision `N` on", RevInto(&f.From))
	fs.Func("to", "only changes up to revision `N`", RevInto(&f.To))
	fs.Func("user", "only changes by this `author`: a user, an IP address, or user@address", func(text string) error {
		f.User = text
		if text == "" {
			return errors.New("the name is empty")
		}
		return nil
	})
}

// CheckLogFilter returns a usage error if the bounds of a filter are in the wrong order.
func CheckLogFilter(f proto.LogFilter) error {
	switch {
	case f.To > 0 && f.From > f.To:
		return Usagef("-from %d is after -to %d", f.From, f.To)
	case !f.Until.IsZero() && f.Since.After(f.Until):
		return Usagef("-since %s is after -until %s", f.Since.Format(time.RFC3339), f.Until.Format(time.RFC3339))
	}
	return nil
}

// RevInto returns a function for flag.Func that parses a revision into *rev.
func RevInto(rev *int64) func(text string) error {
	return func(text string) (err error) {
		*rev, err = strconv.ParseInt(text, 10, 64)
		if err != nil || *rev < 1 {
			return Usagef("%.40q is not a revision, as in 16385", text)
		}
		return nil
	}
}
