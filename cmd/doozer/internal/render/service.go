package render

import (
	"math"
	"path"
	"slices"
	"strings"

	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/internal/meta/services"
)

// instance is an instance of a service in the form that templates use.
type instance struct {
	ID, Host               string
	Port, Priority, Weight int
	Tags                   []string
	Meta                   map[string]string `json:",omitempty"`

	addr      string
	rank      int
	isStandby bool
	warns     bool
}

// String returns host:port, as it stands in a URL.
func (in instance) String() string { return in.addr }

// Standby reports whether another instance in the same list has a better rank: see
// services.Instance.Rank. It is a method, so that toJson omits it.
func (in instance) Standby() bool { return in.isStandby }

// Warning reports whether the instance's health check warns. It is a method, so that a warning changes only the
// output of templates that ask for it, and not that of toJson.
func (in instance) Warning() bool { return in.warns }

// markStandbys sets isStandby for each instance whose rank, which follows from priority and weight, is
// worse than the best in the list. It returns the list.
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

// listInstances returns the instances of a service, given its name or its directory. Like DNS, it leaves
// out a file without an address, since an error would let one bad registration block all updates of the
// output.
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
			l.warnf("%s is left out: %v", f.Path, err)
			continue
		}
		host := in.Name
		if in.Addr.IsValid() {
			host = in.Addr.String()
		}
		meta, err := services.ParseMeta(l.Value(f.Path))
		if err != nil {
			l.warnf("%s: %v", f.Path, err)
		}
		list = append(list, instance{
			ID: path.Base(f.Path), Host: host, Port: int(in.Port), Priority: int(in.Priority), Weight: int(in.Weight),
			Tags: append([]string{}, in.Tags...), Meta: meta,
			addr: in.String(), rank: in.Rank(), warns: l.hasWarning(f.Path),
		})
	}
	return markStandbys(list), err
}

// hasWarning reports whether the check of the instance at a path warns. It prefers the view, because l.files
// keeps the unchanged files of a saved copy, which lack their fields.
func (l *Files) hasWarning(path string) bool {
	f := l.files[path]
	if l.view != nil {
		f, _ = l.view.Get(path)
	}
	return services.HasWarning(f.Fields)
}

// selectByTag returns the instances that have a tag, or those that lack it. Like DNS, it ignores case.
func selectByTag(list []instance, tag string, has bool) (selected []instance) {
	for _, in := range list {
		if slices.ContainsFunc(in.Tags, func(t string) bool { return strings.EqualFold(t, tag) }) == has {
			selected = append(selected, in)
		}
	}
	return markStandbys(selected)
}
