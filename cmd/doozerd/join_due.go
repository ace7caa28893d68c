package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozerd/internal/setup"
	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/sys/wait"
)

// This file finds the pending changes: those that a machine's running programs have not loaded yet. It
// asks the programs and systemd, and keeps no record, so the answer is also right after an interrupted
// script, a reboot or an edit.

// findPending returns the settings and files that have changed since the programs started. With -dir or
// -no-start it asks only the node, and not systemd.
func (v *joinVerb) findPending(ctx context.Context) (pending []string, err error) {
	var st *client.Status
	if !v.backup && v.isRunning(ctx) {
		st = v.askForSettings(ctx)
	}
	if st != nil && !health.HearsMajority(st) {
		v.warn("the node has lost quorum, and its memory may have the newest data: see doozer status before any restart")
	}
	hasCompared := st != nil && st.Settings != nil && !st.Settings.Invalid && !st.Settings.Unknown
	if hasCompared {
		pending = st.Settings.Pending
	} else if st != nil && errors.Is(v.cluster.CheckNode(st), setup.ErrOtherSecrets) {
		pending = []string{"secrets"}
	}
	if v.dir != "" || v.noStart {
		return pending, nil
	}

	for unit, files := range v.filesOfUnits(hasCompared) {
		newer, err := changedSinceStart(ctx, unit, files)
		if err != nil {
			return nil, err
		}
		pending = append(pending, newer...)
	}
	slices.Sort(pending)
	return pending, nil
}

// askForSettings returns the status of the machine's node, or nil. It gives a busy node time to read
// its files.
func (v *joinVerb) askForSettings(ctx context.Context) *client.Status {
	for end := time.Now().Add(joinRead); ; {
		st := askOwnNode(ctx, v.machine, v.machine.Listens())
		isBusy := st != nil && st.Settings != nil && st.Settings.Unknown
		if !isBusy || time.Now().After(end) || !wait.Sleep(ctx, joinPollInterval) {
			return st
		}
	}
}

// filesOfUnits returns, by systemd unit, the files that the service reads only at its start. It leaves
// out the node's settings and secrets if hasCompared says that the node has checked them for changes
// itself.
func (v *joinVerb) filesOfUnits(hasCompared bool) map[string][]string {
	m := v.machine
	writer, _ := findBackup() // a missing program gives "", and checkPlan reports it
	if v.backup {
		return map[string][]string{backupUnit: {writer, m.Path(setup.SecretsFile), m.Path(setup.BackupFile)}}
	}
	own, _ := os.Executable()
	node := []string{own}
	if m.Setting("etcd") != "" {
		etcd, _ := findEtcd()
		node = append(node, etcd)
	}
	if !hasCompared {
		node = append(node, m.Path(setup.SettingsFile), m.Path(setup.SecretsFile))
	}
	return map[string][]string{nodeUnit: node, journalUnit: {writer, m.Path(journalFlagsFile)}}
}

// effectOf returns whether the pending changes need a restart, a reload, or neither.
func effectOf(pending []string) setup.Effect {
	switch {
	case len(pending) == 0:
		return setup.NoRestart
	case slices.ContainsFunc(pending, func(name string) bool { return !settings.NodeRow(name).Has(settings.Reloads) }):
		return setup.Restart
	}
	return setup.Reload
}

// printPending prints the changes since the service started, if they need a reload or a restart that the
// plan does not already ask for.
func (v *joinVerb) printPending(pending []string, planned setup.Effect) {
	what := "Changed since it started: " + strings.Join(pending, ", ") + "."
	if slices.Contains(pending, "secrets") {
		what += " The node still runs with the secrets from before an earlier join."
	}
	if effect := effectOf(pending); effect > planned {
		fmt.Fprintln(v.out, what, describeEffect(effect))
	}
}

func describeEffect(effect setup.Effect) string {
	return map[setup.Effect]string{
		setup.NoRestart: "No restart is needed.",
		setup.Reload:    "A reload or a restart is needed.",
		setup.Restart:   "A restart is needed.",
	}[effect]
}

// answerDue returns the output of "join -due": the arguments for systemctl, such as "restart doozerd".
// If nothing is due, it returns "" only when the service works, so that a script does not carry a bad
// setting to the next machine.
func (v *joinVerb) answerDue(ctx context.Context, effect setup.Effect) (string, error) {
	switch effect {
	case setup.Restart:
		return "restart " + v.unit() + "\n", nil
	case setup.Reload:
		return "reload " + v.unit() + "\n", nil
	}
	if _, err := v.startService(ctx, v.unit(), effect, nil); err != nil {
		return "", err
	}
	if err := v.machine.Read(v.backup); err != nil {
		return "", err
	}
	return "", v.awaitService(ctx, v.unit(), func(isActive bool) string {
		if isActive && (v.backup || servesAllPorts(askOwnNode(ctx, v.machine, v.machine.Listens()))) {
			return "It is ready, and nothing is due."
		}
		return ""
	})
}

// servesAllPorts reports whether a node has answered, and is ready for all its clients.
func servesAllPorts(st *client.Status) bool {
	fails := func(c health.Check) bool { return c.Why != "" && !c.Warning }
	return st != nil && !slices.ContainsFunc(health.Readiness(st), fails) && (st.Etcd == nil || st.Etcd.Serves)
}
