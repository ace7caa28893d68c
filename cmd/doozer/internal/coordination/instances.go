package coordination

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
)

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

// readInstances returns the instances whose paths match one of some globs, as of one revision.
func readInstances(ctx context.Context, inv *subcmd.Invocation, globs ...string) (services.Records, error) {
	_, at, err := inv.PinRevision(ctx)
	if err != nil {
		return nil, err
	}

	all := make(services.Records)
	for _, dir := range services.RecordDirs() {
		for _, glob := range globs {
			if err := readLinkedFiles(ctx, inv, all, dir, glob, at); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

// readLinkedFiles adds the files that match dir+glob to the given records, with their entries in
// ctl.Links, which hold each file's session or TTL.
func readLinkedFiles(
	ctx context.Context, inv *subcmd.Invocation, to services.Records, dir, glob string, at []client.ReadOption,
) error {
	hasFiles := false
	for f, err := range inv.Client.Walk(ctx, dir+glob, at...) {
		if err != nil {
			return err
		}
		if !strings.ContainsAny(glob, "*?") && f.Path != dir+glob {
			break // the path is a directory, and so no instance
		}
		to.AddFile(dir, services.LinkedFile{Path: f.Path, Value: f.Value, Fields: f.Fields, Rev: f.Rev})
		hasFiles = true
	}
	if !hasFiles {
		return nil
	}

	for link, err := range inv.Client.Walk(ctx, ctl.Links+dir+glob, at...) {
		if err != nil {
			return err
		}
		to.AddLink(dir, link.Path, link.Value)
	}
	return nil
}

// ownerOf returns the label of a session, or else its name. It returns "" if there is no such
// session.
func ownerOf(ctx context.Context, sessions *subcmd.SessionSet, name string) (string, error) {
	if lives, err := sessions.Has(ctx, name); !lives {
		return "", err
	}
	return cmp.Or(ctl.ParseSession(string(sessions.Known[name].Value)).Label, name), nil
}

// readMarkAges finds out how much of the TTLs in the drain marks of some instances has passed.
func readMarkAges(ctx context.Context, inv *subcmd.Invocation, records []*services.Record) error {
	now := sync.OnceValues(func() (time.Time, error) { return readClusterTime(ctx, inv) })
	for _, r := range records {
		if !slices.ContainsFunc(r.Drains(), func(d services.Drain) bool { return d.TimeLeftMS != nil }) {
			continue
		}
		left, whole, err := inv.Client.TimeLeft(ctx, r.DrainMark.Path, inv.ReadOptions()...)
		var at time.Time
		if err == nil && whole == 0 {
			at, err = now()
		}
		if err != nil {
			return err
		}
		r.SetMarkAge(whole, left, at)
	}
	return nil
}

// readClusterTime returns the time of the nodes' latest pulse, which is a little behind the cluster's time.
// The clock of this machine may be ahead, and would then end a drain early.
func readClusterTime(ctx context.Context, inv *subcmd.Invocation) (latest time.Time, _ error) {
	for pulse, err := range inv.Client.Walk(ctx, ctl.NodeFile("*", ctl.Applied), inv.ReadOptions()...) {
		if err != nil {
			return latest, err
		}
		if at, _ := pulse.Origin(); at.After(latest) {
			latest = at
		}
	}
	return latest, nil
}
