package render

import (
	"fmt"
	"math"
	"path"
	"strings"

	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/internal/services"
)

// instance is an instance of a service in the form that templates use.
type instance struct {
	ID, Host               string
	Port, Priority, Weight int
	Tags                   []string

	addr      string
	rank      int
	isStandby bool
}

// String returns host:port, as it stands in a URL.
func (in instance) String() string { return in.addr }

// Standby reports whether its list has a better instance: see services.Instance.Rank. It is no
// field, so that toJson leaves it out.
func (in instance) Standby() bool { return in.isStandby }

// markStandbys marks the standbys in a list, and returns the list.
func markStandbys(list []instance) []instance {
	best := math.MaxInt
	for _, in := range list {
		best = min(best, in.rank)
	}
	for i := range list {
		list[i].isStandby = list[i].rank > best
	}
	return list
}

// listInstances returns the instances of a service, given its name or its directory. Like DNS, it
// leaves out a file without an address, so that one server cannot block the updates of all.
func (l *Files) listInstances(service string) (list []instance, err error) {
	dir := strings.TrimSuffix(service, "/")
	if !strings.HasPrefix(dir, "/") {
		dir = services.DefaultDir + "/" + dir
	}
	if err := validate.Path(dir, false); err != nil {
		return nil, err
	}

	files, err := l.getFiles(dir + "/*")
	for _, f := range files {
		in, err := services.ParseInstance(l.Value(f.Path))
		if err != nil {
			l.skipped = append(l.skipped, fmt.Sprintf("%s is left out: %v", f.Path, err))
			continue
		}
		host := in.Name
		if in.Addr.IsValid() {
			host = in.Addr.String()
		}
		list = append(list, instance{
			ID: path.Base(f.Path), Host: host, Port: int(in.Port), Priority: int(in.Priority), Weight: int(in.Weight),
			Tags: append([]string{}, in.Tags...), addr: in.String(), rank: in.Rank(),
		})
	}
	return markStandbys(list), err
}

// NewlySkipped returns a warning for each instance that the latest Execute has left out, unless it
// was already left out at the previous call.
func (l *Files) NewlySkipped() (warnings []string) {
	before := l.reported
	l.reported = make(map[string]bool)
	for _, warning := range l.skipped {
		if !before[warning] && !l.reported[warning] {
			warnings = append(warnings, warning)
		}
		l.reported[warning] = true
	}
	return warnings
}
