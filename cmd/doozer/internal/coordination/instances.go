package coordination

import (
	"context"
	"errors"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/services"
)

// instance has the files of an instance of a service, as of one revision.
type instance struct {
	listed   linkedFile // in the service's directory
	unlisted linkedFile // in ctl.Unhealthy
	mark     linkedFile // in ctl.Drained
}

// linkedFile is a file, which may be missing, and the content of its link.
type linkedFile struct {
	client.File
	link string
}

func (f linkedFile) exists() bool { return f.Rev > 0 }

// session returns the name of the session that the file belongs to, or "".
func (f linkedFile) session() string {
	if _, isTTL := ctl.ParseLifetime(f.link); isTTL {
		return ""
	}
	return f.link
}

// isPlace reports whether the file is in the queue of a lock or an election. A write would move it to the end.
func (f linkedFile) isPlace() bool {
	return f.session() != "" && ctl.LockOf(f.Path, f.session()) != ""
}

// hasAddress reports whether DNS and templates can read the value.
func (f linkedFile) hasAddress() bool {
	_, err := services.ParseInstance(f.Value)
	return err == nil
}

// isRegistered reports whether the instance has more than a mark.
func (in instance) isRegistered() bool { return in.listed.exists() || in.unlisted.exists() }

// confirmsMark reports whether the instance is unlisted because its server has seen a mark.
func (in instance) confirmsMark() bool {
	_, isDrained := services.ParseUnlisted(in.unlisted.Value)
	return isDrained && !in.listed.exists()
}

// servicePath returns the path that an argument stands for. Names such as "web" and "web/a" are in
// the directory of the services.
func servicePath(arg string) (string, error) {
	if !strings.HasPrefix(arg, "/") {
		arg = services.DefaultDir + "/" + arg
	}
	if ctl.Contains(arg) {
		return "", subcmd.UsageError(ctl.Dir + " has no services: name the path that a server registers")
	}
	return arg, validate.Path(arg, false)
}

// readInstances returns the instances whose paths match a glob, by these paths.
func readInstances(ctx context.Context, inv *subcmd.Invocation, glob string) (map[string]instance, error) {
	_, at, err := inv.PinRevision(ctx)
	if err != nil {
		return nil, err
	}
	listed, err := readLinkedFiles(ctx, inv, "", glob, at)
	if err != nil {
		return nil, err
	}
	unlisted, err := readLinkedFiles(ctx, inv, ctl.Unhealthy, glob, at)
	if err != nil {
		return nil, err
	}
	marks, err := readLinkedFiles(ctx, inv, ctl.Drained, glob, at)
	if errors.Is(err, client.ErrPermission) {
		err = errMarksHidden
	}

	all := make(map[string]instance)
	for _, files := range []map[string]linkedFile{listed, unlisted, marks} {
		for path := range files {
			all[path] = instance{listed[path], unlisted[path], marks[path]}
		}
	}
	return all, err
}

// errMarksHidden comes with instances that lack their marks.
var errMarksHidden = errors.New("the node is of an older release, where only administrators see and set drain marks")

// readLinkedFiles returns the files that match top+glob, by their paths without top.
func readLinkedFiles(
	ctx context.Context, inv *subcmd.Invocation, top, glob string, at []client.ReadOption,
) (map[string]linkedFile, error) {
	files := make(map[string]linkedFile)
	for f, err := range inv.Client.Walk(ctx, top+glob, at...) {
		if err != nil {
			return nil, err
		}
		files[strings.TrimPrefix(f.Path, top)] = linkedFile{File: f}
	}
	if len(files) == 0 {
		return nil, nil
	}

	for link, err := range inv.Client.Walk(ctx, ctl.Links+top+glob, at...) {
		if err != nil {
			return nil, err
		}
		if path := strings.TrimPrefix(link.Path, ctl.Links+top); files[path].exists() {
			files[path] = linkedFile{files[path].File, string(link.Value)}
		}
	}
	return files, nil
}
