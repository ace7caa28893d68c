package setup

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/text/textfile"
)

// record is the join record: it says which settings the latest join took from the cluster file. All
// other settings are the machine's own. It is stored as a comment in the settings file, so that one
// rename replaces the record and the settings together.
type record struct {
	httpPort int      // the cluster file's http-port; 0 if unknown
	names    []string // the names of the cluster file's optional settings
}

const recordPrefix = "# join keeps these as in the cluster file: http-port="

func recordOf(c *Cluster) record {
	isRequired := func(name string) bool { return settings.NodeRow(name).Has(settings.Required) }
	return record{c.httpPort, slices.DeleteFunc(c.settings.names(), isRequired)}
}

func (r record) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s%d %s", recordPrefix, r.httpPort, strings.Join(r.names, " ")))
}

// readRecord returns the record of which settings the latest join took from the cluster file, and
// whether the settings file has such a record. A folder that release 1.2.0 has written has no record. Without one, r.httpPort
// is taken from the first URL in the client file.
func (m *Machine) readRecord() (r record, found bool) {
	for _, line := range textfile.Lines(m.texts[SettingsFile]) {
		if rest, ok := strings.CutPrefix(line, recordPrefix); ok {
			port, names, _ := strings.Cut(rest, " ")
			r.httpPort, _ = strconv.Atoi(port) // 0 if port is not a number
			r.names = strings.Fields(names)
			return r, true
		}
	}
	if urls := textfile.List(valuesIn(m.texts[ClientFile])["urls"]); len(urls) > 0 && m.tlsMode() == tlsIssued {
		r.httpPort = portOf(strings.TrimPrefix(urls[0], "https://"))
	}
	return r, false
}

// putInto returns the text of a settings file with this join record, which replaces any earlier record.
func (r record) putInto(text string) string {
	lines := textfile.Lines(text)
	i := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, recordPrefix) })
	if i < 0 {
		return text + r.String() + "\n"
	}
	lines[i] = r.String()
	return strings.Join(lines, "\n") + "\n"
}

// unrecorded returns the machine's settings that the cluster file c lacks, but that an earlier join may
// have written without recording their names. An operator may just as well have added them, so they have
// to stay.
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
