package coordination

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/services"
)

// ServicesVerb is "doozer services".
var ServicesVerb = subcmd.Verb{
	Name: "services", Args: "[<service>]", Max: 1, AtNode: true, TakesDir: true, Formats: "json",
	Brief: "list the instances of services, and their health",
	Help: `Lists the instances in /services, also those that callers do not see. The
argument is a name such as web, an instance such as web/a, or a path.

    $ doozer services web
    SERVICE  INSTANCE  ADDRESS      STATE    OWNER          REASON
    web      a         10.0.0.1:80  healthy  server[71]@h1  -
    web      b         10.0.0.2:80  drained  server[85]@h2  new disk (by ann)

- healthy: it is listed, and passes its health check.
- no-check: it is listed, and has no health check.
- unhealthy: it is unlisted, because its check fails.
- drained: it is unlisted by "doozer drain". Without an OWNER, no server runs.
- draining: its server has not reacted to the drain, and lists it while healthy.
- Exit status 22: the argument matches no instance.
`,
	Run: listServices,
}

// instanceRow is a line of "doozer services". web/static/owned.js finds the same states.
type instanceRow struct {
	Path     string    `json:"path"`
	Service  string    `json:"service"`
	Instance string    `json:"instance"`
	Address  string    `json:"address,omitempty"`
	State    string    `json:"state"`
	Listed   bool      `json:"listed"`
	Reason   string    `json:"reason,omitempty"`  // of the state: that of the mark, or else Failure
	Failure  string    `json:"failure,omitempty"` // of the health check
	Session  string    `json:"session,omitempty"`
	Owner    string    `json:"owner,omitempty"` // the label of the session
	Since    time.Time `json:"since,omitzero"`
	Mark     *markRow  `json:"mark,omitempty"`
}

// markRow describes the mark of a drained instance.
type markRow struct {
	By         string    `json:"by,omitempty"`
	Time       time.Time `json:"time,omitzero"`
	TimeLeftMS *int64    `json:"time_left_ms,omitempty"` // nil without a TTL
}

func listServices(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	dir, err := servicePath(subcmd.ArgOr(args, 0, services.DefaultDir))
	if err != nil {
		return err
	}
	all, err := readInstances(ctx, inv, dir+"/**")
	if len(args) > 0 && len(all) == 0 && (err == nil || errors.Is(err, errMarksHidden) ||
		errors.Is(err, client.ErrPermission)) { // it may be a single instance
		all, err = readInstances(ctx, inv, dir)
	}
	if errors.Is(err, errMarksHidden) {
		inv.Report("%v", err)
	} else if err != nil {
		return err
	}
	if len(args) > 0 && len(all) == 0 {
		return subcmd.ErrorLike(client.ErrNoEnt, "%s has no instances", dir)
	}

	sessions, err := inv.SessionsIn(ctx, ctl.Sessions, inv.ReadOptions())
	if err != nil {
		return err
	}
	t := inv.NewTable("SERVICE", "INSTANCE", "ADDRESS", "STATE", "OWNER", "REASON")
	for _, file := range slices.Sorted(maps.Keys(all)) {
		row := describeInstance(file, all[file])
		if err := row.addOwnerAndTTL(ctx, inv, sessions, all[file].mark); err != nil {
			return err
		}
		t.AddRow(row, row.Service, row.Instance, fmt.Sprintf("%.80s", row.Address), row.State, row.Owner,
			cli.PrintableValue(row.explanation()))
	}
	t.Print()
	return nil
}

// describeInstance returns what the files of the instance at a path say.
func describeInstance(at string, in instance) instanceRow {
	row := instanceRow{
		Path: at, Service: strings.TrimPrefix(path.Dir(at), services.DefaultDir+"/"), Instance: path.Base(at),
		Listed: in.listed.exists(),
	}
	file := in.listed
	if !row.Listed {
		file = in.unlisted
		row.Failure, _ = services.ParseUnlisted(file.Value)
	}
	since, _ := file.Origin()
	row.Since, row.Session, row.Reason = since.UTC(), file.session(), row.Failure

	value, isChecked := services.ParseCheckNote(client.Note(file.Fields))
	if row.Listed {
		value = file.Value
	}
	row.Address = string(value)
	if parsed, err := services.ParseInstance(value); err == nil {
		row.Address = parsed.String()
	}

	if in.mark.exists() {
		marked, by := in.mark.Origin()
		row.Mark, row.Reason = &markRow{By: by, Time: marked.UTC()}, string(in.mark.Value)
	}
	switch {
	case in.mark.exists() && in.isRegistered() && !in.confirmsMark():
		row.State = "draining"
	case in.mark.exists(), in.confirmsMark():
		row.State = "drained"
	case !row.Listed:
		row.State = "unhealthy"
	case isChecked && row.Session != "": // no program checks a copy
		row.State = "healthy"
	default:
		row.State = "no-check"
	}
	return row
}

// addOwnerAndTTL adds the label of the row's session, and the time that its mark has left.
func (row *instanceRow) addOwnerAndTTL(
	ctx context.Context, inv *subcmd.Invocation, sessions *subcmd.SessionSet, mark linkedFile,
) error {
	lives, err := sessions.Has(ctx, row.Session)
	if lives {
		row.Owner = cmp.Or(ctl.ParseSession(string(sessions.Known[row.Session].Value)).Label, row.Session)
	}
	if _, hasTTL := ctl.ParseLifetime(mark.link); err != nil || !hasTTL {
		return err
	}
	left, _, err := inv.Client.TimeLeft(ctx, mark.Path, inv.ReadOptions()...)
	row.Mark.TimeLeftMS = new(left.Milliseconds())
	return err
}

// explanation returns the column REASON.
func (row *instanceRow) explanation() string {
	if row.Mark == nil {
		return row.Reason
	}
	details := "by " + cmp.Or(row.Mark.By, "an unknown author")
	if left := row.Mark.TimeLeftMS; left != nil {
		details += fmt.Sprintf(", %v left", (time.Duration(*left) * time.Millisecond).Round(time.Second))
	}
	text := strings.TrimSpace(row.Reason + " (" + details + ")")
	if row.Failure != "" {
		text += "; unhealthy: " + row.Failure
	}
	return text
}
