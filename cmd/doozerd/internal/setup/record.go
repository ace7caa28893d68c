package setup

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/text/textfile"
)

// record says what the latest join has taken from the cluster file. All other lines of the settings
// are the machine's own. It is a comment among them, so one rename replaces both.
type record struct {
	httpPort int      // 0: unknown
	names    []string // of the optional settings
}

const recordPrefix = "# join keeps these as in the cluster file: http-port="

func recordOf(c *Cluster) record {
	isRequired := func(name string) bool { return settings.NodeRow(name).Has(settings.Required) }
	return record{c.httpPort, slices.DeleteFunc(c.settings.names(), isRequired)}
}

func (r record) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s%d %s", recordPrefix, r.httpPort, strings.Join(r.names, " ")))
}

// readRecord returns the machine's record, and whether its settings have one. The join of 1.2.0
// writes none, but the first URL of its client file has the port.
func (m *Machine) readRecord() (r record, found bool) {
	for _, line := range textfile.Lines(m.texts[SettingsFile]) {
		if rest, ok := strings.CutPrefix(line, recordPrefix); ok {
			port, names, _ := strings.Cut(rest, " ")
			r.httpPort, _ = strconv.Atoi(port) // 0 if it is no number
			r.names = strings.Fields(names)
			return r, true
		}
	}
	if urls := textfile.List(valuesIn(m.texts[ClientFile])["urls"]); len(urls) > 0 && m.tlsMode() == tlsIssued {
		r.httpPort = portOf(strings.TrimPrefix(urls[0], "https://"))
	}
	return r, false
}

// putInto returns the text of settings with this record, in place of any other.
func (r record) putInto(text string) string {
	lines := textfile.Lines(text)
	i := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, recordPrefix) })
	if i < 0 {
		return text + r.String() + "\n"
	}
	lines[i] = r.String()
	return strings.Join(lines, "\n") + "\n"
}

// unrecorded returns the settings that a join without a record may have written, and c lacks. An
// operator may have added them as well, so they have to stay.
func (m *Machine) unrecorded(c *Cluster) []string {
	if _, found := m.readRecord(); found {
		return nil
	}
	_, added, _ := strings.Cut("\n"+m.texts[SettingsFile], joinHeading)
	return slices.DeleteFunc(valuesIn(added).names(), func(name string) bool {
		_, inFile := c.settings[name]
		return inFile || settings.NodeRow(name).Scope == settings.PerMachine
	})
}
