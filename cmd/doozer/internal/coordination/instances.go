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
	all, at := make(services.Records), inv.ReadOptions()
	for i, glob := range globs {
		// This search goes first and alone: it yields the revision, and a user who may not read the files
		// leaves only one refusal in the audit log.
		listed, err := inv.Client.Search(ctx, searchRecords(glob), at...)
		if err != nil {
			return nil, err
		}
		if i == 0 && inv.Rev == nil && listed.Rev > 0 {
			at = append(at, client.At(listed.Rev))
		}
		if err := readRecords(ctx, inv.Client, all, glob, listed.Files, at); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// searchRecords returns the search for the files that match a glob. A path without wildcards means one file.
func searchRecords(glob string) client.Search {
	if !strings.ContainsAny(glob, "*?") {
		return client.Search{Glob: glob, Limit: 1}
	}
	return client.Search{Glob: glob, Count: true} // the count lets the client allocate the page once
}

// readRecords adds the instances that match a glob to the given records. listed has their own files. It reads
// the rest in one round trip: the files in the other services.RecordDirs, and the entries in ctl.Links, which
// hold each file's session or TTL.
func readRecords(
	ctx context.Context, c *client.Client, to services.Records, glob string, listed []client.File, at []client.ReadOption,
) error {
	dirs := services.RecordDirs()
	var reads []client.Read
	for _, dir := range dirs {
		reads = append(reads,
			client.Read{Search: searchRecords(dir + glob)}, client.Read{Search: searchRecords(ctl.Links + dir + glob)})
	}
	results := slices.Insert(c.ReadAll(ctx, reads[1:], at...), 0, client.ReadResult{Files: listed}) // dirs[0] is ""

	for i, dir := range dirs {
		files, links := results[2*i], results[2*i+1]
		if files.Err != nil {
			return files.Err
		}
		if len(files.Files) == 0 || !strings.ContainsAny(glob, "*?") && files.Files[0].Path != dir+glob {
			continue // a directory is no instance
		}
		if links.Err != nil {
			return links.Err
		}
		for _, f := range files.Files {
			to.AddFile(dir, services.LinkedFile{Path: f.Path, Value: f.Value, Fields: f.Fields, Rev: f.Rev})
		}
		for _, link := range links.Files {
			to.AddLink(dir, link.Path, link.Value, link.Fields)
		}
	}
	return nil
}

// readOwnerLabels sets the Owner of each row to the label of its session, or else the session's name. It
// stays empty if there is no such session.
func readOwnerLabels(ctx context.Context, inv *subcmd.Invocation, rows []services.Status) error {
	names := make([]string, len(rows))
	for i := range rows {
		names[i] = rows[i].Session
	}
	sessions, err := inv.ReadSessions(ctx, names, inv.ReadOptions()...)
	for i, name := range names {
		if text, lives := sessions[name]; lives {
			rows[i].Owner = cmp.Or(ctl.ParseSession(string(text)).Label, name)
		}
	}
	return err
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
