package coordination

import (
	"cmp"
	"strings"
	"time"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/proto"
)

// describeDrain returns a drain for a list, as in "new disk (by ann, host h1, 2h left)".
func describeDrain(d proto.Drain) string {
	if d.Host == "" {
		return explainDrain(d)
	}
	return explainDrain(d, "host "+d.Host)
}

// nameDrain returns a drain for a sentence, as in "the drain of the host h1: new disk (by ann, 2h left)".
func nameDrain(d proto.Drain) string {
	name := "the drain by name"
	if d.Host != "" {
		name = "the drain of the host " + d.Host
	}
	if d.Reason != "" {
		name += ":"
	}
	return cli.PrintableValue(name + " " + explainDrain(d))
}

// explainDrain returns the reason of a drain with its author, further details and its remaining time, and
// then the reasons and authors that it has replaced.
func explainDrain(d proto.Drain, details ...string) string {
	if d.TimeLeftMS != nil {
		details = append(details, formatTimeLeft(time.Duration(*d.TimeLeftMS)*time.Millisecond)+" left")
	}
	text := explainRequest(d.DrainCause, details...)
	for i := len(d.Earlier) - 1; i >= 0; i-- {
		text += ", earlier: " + explainRequest(d.Earlier[i])
	}
	return text
}

func explainRequest(r proto.DrainCause, details ...string) string {
	details = append([]string{"by " + cmp.Or(r.By, "an unknown author")}, details...)
	return strings.TrimSpace(r.Reason + " (" + strings.Join(details, ", ") + ")")
}

// formatTimeLeft returns a time in whole seconds, without zeros at its end: 2h, not 2h0m0s.
func formatTimeLeft(d time.Duration) string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.Round(time.Second).String())
}
