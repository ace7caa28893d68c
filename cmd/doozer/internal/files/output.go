package files

import (
	"fmt"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/jsonlines"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/meta/servingtime"
)

const dirColor = "34" // blue

// entry is the JSON object for a file, a directory or a change.
type entry struct {
	Path  string `json:"path"`
	Rev   *int64 `json:"rev,omitempty"`
	Event string `json:"event,omitempty"`
	Len   *int   `json:"len,omitempty"`
	Dir   *int   `json:"entries,omitempty"`

	Created int64 `json:"created,omitempty"` // the revision that created the file: see client.Since
	Writes  int64 `json:"writes,omitempty"`

	servingtime.LifetimeJSON
	origin.JSON
	jsonlines.Body
}

// printValue prints a file or a change. As text that is head, the length of the value, LF, the
// value, LF. On a terminal it escapes control characters.
func printValue(inv *subcmd.Invocation, head string, value []byte) error {
	if inv.Format == subcmd.InRaw {
		_, err := inv.Out.Write(value)
		return err
	}
	inv.Printf("%s %d\n", head, len(value))
	if inv.Terminal {
		value = []byte(cli.PrintableText(string(value)))
	}
	inv.Out.Write(value) // Printf would copy a large value twice
	return inv.Printf("\n")
}

// printFile prints a file. In text form, head begins the line before the value.
func printFile(inv *subcmd.Invocation, head string, f client.File) error {
	if inv.Format == subcmd.InJSON {
		return inv.PrintJSON(entry{Path: f.Path, Rev: &f.Rev, Body: jsonlines.NewBody(f.Value)})
	}
	return printValue(inv, head, f.Value)
}

// printEvent prints a change: "<path> <rev> <set|del> <len>", LF, the value, LF.
func printEvent(inv *subcmd.Invocation, ev client.Event) error {
	e := newChange(ev)
	if inv.Format == subcmd.InJSON {
		return inv.PrintJSON(e)
	}
	return printValue(inv, fmt.Sprintf("%s %d %s", inv.Paint(subcmd.PathColor, e.Path), ev.Rev, e.Event), ev.Value)
}

func newChange(ev client.Event) entry {
	e := entry{Path: ev.Path, Rev: &ev.Rev, Event: "del", JSON: origin.ToJSON(ev.Fields)}
	if !ev.Del {
		e.Event, e.Body = "set", jsonlines.NewBody(ev.Value)
	}
	return e
}
