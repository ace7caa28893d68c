package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// This file moves the cluster to a new format of mutations. A node that does not know the format must not
// get such a mutation, because its tree would differ from then on. So ctl.Format changes in two
// steps:
//
//  1. When all registered nodes and journals know the format, one node announces it.
//  2. When all registered nodes have applied the announcement, the format is in use.
//
// The handshake accepts only nodes that know baseFormat. A higher format also needs a rule that refuses
// the other nodes from its announcement on: see package handshake.
//
// Upgrades, recoveries and restores keep the format of a tree, so a cluster can begin with any format. The
// members raise it to baseFormat by themselves. A higher format waits for an operator, or for the first
// write that needs it, so that the cluster can go back to the previous release until then. Both steps
// wait for registered nodes that are stopped. A new cluster has its format from the start.

// baseFormat is the highest format that the release supported.Oldest knows. Using it rules out no node
// that could join, and no downgrade.
const baseFormat = store.IDsFormat

// Timing of a change of the mutation format.
const (
	formatWait  = 10 * time.Second      // how long to wait for all nodes' pulses to confirm the announcement
	formatRetry = 20 * time.Millisecond // polling interval during formatWait
)

// formatFileError reports a client's write to ctl.Format that is not the next step of a change.
type formatFileError struct {
	wanted int // the format that the client asks for; 0 if the write is invalid
}

func (e *formatFileError) Error() string {
	return fmt.Sprintf("the members write %s themselves, and never lower it; the highest format is %d",
		ctl.Format, store.Format)
}

// RaiseFormat makes the cluster use a format of mutations. It returns a *api.FormatError if a
// node does not know it, or has not answered in time, and api.ErrReadonly if the cluster cannot
// write.
func (k *Keeper) RaiseFormat(ctx context.Context, format int) error {
	ctx, cancel := context.WithTimeout(ctx, formatWait)
	defer cancel()
	for {
		v := k.Store.View()
		text, late, err := nextFormat(v, format)
		if old, ok := errors.AsType[*api.FormatError](err); ok {
			old.Release = k.Me.Release
		}

		switch {
		case err != nil:
			return err
		case text != "":
			if k.writeFormat(ctx, v, text) == nil {
				continue
			}
		case late == nil:
			return nil
		}

		if wait.Sleep(ctx, formatRetry) {
			continue
		}
		if late == nil {
			return api.ErrReadonly
		}
		return &api.FormatError{Silent: late}
	}
}

// dueFormat is the next step towards baseFormat, as a member has last seen it.
type dueFormat struct {
	text  string // the next content of ctl.Format; "": no step is possible
	since int64  // when the first healthy member should write it
}

// raiseOldFormat takes the next step towards baseFormat, if one is possible and it is this member's turn.
// The other members stand by: see turns.go. It returns when to check again at the latest, or 0 for the
// next change. Waiting for nodes and journals needs no timer, because each pulse is such a change.
func (k *Keeper) raiseOldFormat(ctx context.Context) time.Duration {
	v := k.Store.View()
	text, _, _ := nextFormat(v, baseFormat) // "" while a node is late or too old
	if _, rev := v.Get(ctl.Format); rev == store.Dir || !recovery.IsServing(v) {
		text = ""
	}
	if text != k.format.text {
		k.format = dueFormat{text, k.Now()}
	}
	if text == "" {
		return 0
	}

	c, ok := k.Node.Cluster(ctx)
	at, isHealthy := TurnOf(k.Me.ID, &c.Info)
	if !ok || !isHealthy {
		return 0
	}
	if early := k.format.since + at.Before*int64(groupsTurn) - k.Now(); early > 0 {
		return time.Duration(early)
	}
	if ignoreRace(k.writeFormat(ctx, v, text)) != nil {
		k.format.since = k.Now() + int64(formatWait)
	}
	return soon
}

// writeFormat writes a result of nextFormat to ctl.Format, unless that file or the members have changed
// since v.
func (k *Keeper) writeFormat(ctx context.Context, v store.View, text string) error {
	err := k.writeChecked(ctx, v, []store.Step{fileStep(v, ctl.Format, []byte(text))})
	if err != nil { // for example, another node wrote the file first
		k.Log.Debug("the format of mutations did not change", "to", text, "err", err)
		return err
	}
	k.Log.Info("the format of mutations changes", "to", text)
	return nil
}

// nextFormat returns the content of ctl.Format that is to be written next, so that a format can be used.
// It is "" if the format is already in use, or if nodes are late: they have not registered themselves,
// or not applied the announcement. The error names the nodes that do not know the format.
func nextFormat(v store.View, format int) (text string, late []string, err error) {
	file, announced := v.Get(ctl.Format)
	now, next := ctl.FormatNumbers(string(file))
	if now >= format {
		return "", nil, nil
	}

	old, silent := nodesBelow(v, format)
	if len(old) > 0 {
		return "", nil, &api.FormatError{Old: old}
	}
	if len(silent) > 0 {
		return "", silent, nil
	}
	if next < format {
		return ctl.FormatText(now, format), nil, nil
	}

	for id := range registry.Nodes(v) {
		if pulseOf(v, id) < announced {
			late = append(late, describeNode(v, id))
		}
	}

	if late != nil {
		return "", late, nil
	}
	return ctl.FormatText(next, next), nil, nil
}

// answerFormat confirms the announcement of a new format by writing this node's pulse at once, unless an
// earlier pulse has confirmed it.
func (k *Keeper) answerFormat(ctx context.Context) error {
	v := k.Store.View()
	file, announced := v.Get(ctl.Format)
	if now, next := ctl.FormatNumbers(string(file)); now == next || pulseOf(v, k.Me.ID) >= announced {
		return nil
	}
	return k.writePulse(ctx, v)
}

// pulseOf returns the revision that a node had applied at its last pulse.
func pulseOf(v store.View, id consensus.ID) int64 {
	rev, _ := strconv.ParseInt(registry.Entry(v, id, ctl.Applied), 10, 64) // 0 if the node has written no pulse
	return rev
}

// nodesBelow returns, in old, the names of the registered nodes and journals that do not know a format.
// silent lists those whose format is unknown: nodes that have not registered themselves yet, and
// journals that have not reported.
func nodesBelow(v store.View, format int) (old, silent []string) {
	for id := range registry.Nodes(v) {
		highest, _ := strconv.Atoi(registry.Entry(v, id, ctl.Knows)) // 0 if there is no such file
		_, registered := v.Get(ctl.NodeFile(id, ctl.Version))
		switch name := describeNode(v, id); {
		case registered <= 0:
			silent = append(silent, name)
		case highest < format:
			old = append(old, name)
		default:
			journal := recovery.JournalOf(v, id)
			highest, reported := recovery.FormatKnownBy(v, journal)
			if journal != "" && !reported {
				silent = append(silent, "the journal of "+name)
			} else if journal != "" && highest < format {
				old = append(old, "the journal of "+name)
			}
		}
	}
	return old, silent
}

// describeNode returns a node's address and release, as far as they are registered.
func describeNode(v store.View, id consensus.ID) string {
	name := cmp.Or(registry.Addr(v, id), id)
	if release := registry.Entry(v, id, ctl.Version); release != "" {
		return fmt.Sprintf("%s (%.40s)", name, release)
	}
	return name
}

// checkFormatFile returns a *formatFileError unless the steps of a mutation leave ctl.Format as it
// is, or advance a change of the format level to its next stage.
func checkFormatFile(v store.View, steps []store.Step) error {
	for _, s := range steps {
		switch {
		case s.Kind.IsCheck():
		case s.Path == ctl.Format:
			if err := checkFormatText(v, string(s.Value)); err != nil {
				return err
			}
		case s.Kind == store.Set && strings.HasPrefix(s.Path, ctl.Format+"/"):
			return &formatFileError{} // it would make ctl.Format a directory
		}
	}
	return nil
}

// checkFormatText checks a new content of ctl.Format, which is "" for a deletion.
func checkFormatText(v store.View, text string) error {
	file, _ := v.Get(ctl.Format)
	now, next := ctl.FormatNumbers(text)
	if text != ctl.FormatText(now, next) || next > store.Format {
		return &formatFileError{}
	}
	if step, _, _ := nextFormat(v, next); step == text || text == string(file) && now == next ||
		isLowerFormat(v, text) {
		return nil
	}
	if now < next || now <= v.Format() {
		return &formatFileError{}
	}
	return &formatFileError{wanted: now}
}

// isLowerFormat reports whether a client asks for a format below the tree's current one. A script that
// raises the format does so if the members were faster.
func isLowerFormat(v store.View, text string) bool {
	now, next := ctl.FormatNumbers(text)
	return now == next && 0 < now && now < v.Format()
}

// keepFormat changes each step that would lower ctl.Format so that it writes the current format instead.
// It returns steps that check that the format has not changed meanwhile.
func keepFormat(v store.View, steps []store.Step) (checks []store.Step) {
	for i, s := range steps {
		if s.Kind == store.Set && s.Path == ctl.Format && isLowerFormat(v, string(s.Value)) {
			present, rev := v.Get(ctl.Format)
			steps[i].Value = present
			checks = append(checks, store.Step{Kind: store.Check, Path: ctl.Format, Rev: rev})
		}
	}
	return checks
}
