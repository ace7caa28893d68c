package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/journal"
)

// This file inspects the systemd services that Doozer's system package installs.

const (
	nodeUnit    = "doozerd"
	journalUnit = "doozer-journal"
	backupUnit  = "doozer-backup"

	journalFlagsFile = "journal" // the file with JOURNAL_FLAGS, next to doozerd.conf
)

// packageFile returns the path of a file in the configuration directory of Doozer's system package.
func packageFile(name string) string { return filepath.Join(filepath.Dir(secrets.UnitFile), name) }

// outputOf runs a program, and returns what it has printed.
func outputOf(ctx context.Context, program string, args ...string) (string, error) {
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	err := children.Start(cmd)
	if err == nil {
		err = children.Wait(cmd)
	}
	return strings.TrimSpace(out.String()), err
}

// systemctl runs systemctl with args, and returns its output.
func systemctl(ctx context.Context, args ...string) (string, error) {
	text, err := outputOf(ctx, "systemctl", args...)
	if err != nil {
		return text, fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, text)
	}
	return text, nil
}

// showUnit returns the properties of a service, by their names.
func showUnit(ctx context.Context, unit string) (map[string]string, error) {
	text, err := systemctl(ctx, "show", unit)
	properties := make(map[string]string)
	for _, line := range textfile.Lines(text) {
		name, value, _ := strings.Cut(line, "=")
		properties[name] = value
	}
	return properties, err
}

// changedSinceStart returns the files that are newer than the process of a service, if it has one.
// It goes by ctime, because a package gives its files the mtime of their build.
func changedSinceStart(ctx context.Context, unit string, files []string) (newer []string, err error) {
	shown, err := showUnit(ctx, unit)
	if err != nil || shown["MainPID"] == "0" {
		return nil, err
	}
	var uptime unix.Timespec // use the monotonic clock: the wall clock may have been wrong at the start
	micros, err := strconv.ParseInt(shown["ExecMainStartTimestampMonotonic"], 10, 64)
	now := time.Now()
	if err = errors.Join(err, unix.ClockGettime(unix.CLOCK_MONOTONIC, &uptime)); err != nil {
		return nil, fmt.Errorf("cannot determine the start time of %s: %w", unit, err)
	}
	started := now.Add(time.Duration(micros)*time.Microsecond - time.Duration(uptime.Nano()))

	for _, path := range files {
		var info unix.Stat_t
		if unix.Stat(path, &info) == nil && time.Unix(info.Ctim.Unix()).After(started) {
			newer = append(newer, path)
		}
	}
	return newer, nil
}

// checkJournalUnit returns the reasons why the journal's systemd service could not write to dir. Doozer
// can be installed without using its services, so the check runs only if they are in use, or are about
// to be started (starts is true).
func checkJournalUnit(ctx context.Context, dir string, starts bool) error {
	node, _ := showUnit(ctx, nodeUnit) // no properties without systemd
	isUsed := starts || node["UnitFileState"] == "enabled" || node["ActiveState"] == "active"
	if dir == "" || !isUsed || !strings.Contains(node["Wants"], journalUnit) {
		return nil
	}
	shown, err := showUnit(ctx, journalUnit)
	if err != nil || shown["LoadState"] != "loaded" { // for example, the unit is masked
		return nil
	}
	if !journal.InUse(dir) {
		err = checkSandbox(shown, dir)
	}
	if shown["MainPID"] != "0" && !hasNewJournalFlags(ctx) {
		// Skip the check of JOURNAL_FLAGS: the service already runs with them, and occupies any port that
		// they name.
		return err
	}
	return errors.Join(err, checkJournalFlags(ctx, dir))
}

// hasNewJournalFlags reports whether JOURNAL_FLAGS may have changed since the journal started.
func hasNewJournalFlags(ctx context.Context) bool {
	newer, err := changedSinceStart(ctx, journalUnit, []string{packageFile(journalFlagsFile)})
	return err != nil || len(newer) > 0
}

// checkSandbox returns an error if the journal's service cannot write to dir. shown has the service's
// properties, from "systemctl show".
func checkSandbox(shown map[string]string, dir string) error {
	const steps = "see doozer help doc/maintenance.md#another-data-directory"
	covers := func(path string) bool { return isWithin(dir, strings.TrimLeft(path, "-+")) }
	isState := func(name string) bool { return covers("/var/lib/" + name) }
	// If the service has mounts of its own, it sees other files than this process does, so dir cannot be
	// checked.
	hasOwnMounts := shown["BindPaths"]+shown["RootDirectory"] != ""
	// The properties may be stale. join reloads the units when it enables the service.
	isOutdated := shown["NeedDaemonReload"] == "yes"
	if hasOwnMounts || isOutdated || slices.ContainsFunc(strings.Fields(shown["StateDirectory"]), isState) {
		return nil
	}

	writable := shown["ReadWritePaths"]
	isListed := slices.ContainsFunc(strings.Fields(writable), covers) || strings.Contains(writable, strconv.Quote(dir))
	var info unix.Stat_t
	err := unix.Stat(dir, &info)
	isForRoot := err == nil && info.Uid == 0 && info.Mode&0o022 == 0
	// The map holds only the unit's last ExecStartPre command. Unless that is the packaged "-check"
	// command, an operator's drop-in has added it.
	hasOwnCommand := shown["ExecStartPre"] != "" && !strings.Contains(shown["ExecStartPre"], " -check")
	switch {
	case shown["ProtectHome"] == "yes" && slices.ContainsFunc([]string{"/home", "/root"}, covers):
		return fmt.Errorf("-data-dir: ProtectHome= hides %s from %s.service: choose a directory elsewhere", dir, journalUnit)
	case shown["ProtectSystem"] == "strict" && !isListed:
		return fmt.Errorf("-data-dir: %s is read-only for %s.service: add it to ReadWritePaths=; %s", dir, journalUnit, steps)
	case hasOwnCommand, slices.ContainsFunc(strings.Fields(shown["RequiresMountsFor"]), covers):
		// No error: a systemd drop-in may create or mount the directory when the service starts.
	case shown["User"] == "doozer" && isForRoot:
		return fmt.Errorf("-data-dir: only root can write to %s: mount its disk, or give it to the user doozer; %s", dir, steps)
	case errors.Is(err, os.ErrNotExist) && slices.Contains(strings.Fields(writable), dir):
		return fmt.Errorf("-data-dir: %s.service cannot create %s; %s", journalUnit, dir, steps)
	}
	return nil
}

// isWithin reports whether path is in the directory folder, either literally or after resolving symbolic
// links.
func isWithin(path, folder string) bool {
	hasPrefix := func(path, folder string) bool {
		rest, err := filepath.Rel(folder, path)
		return err == nil && filepath.IsLocal(rest)
	}
	realPath, noPath := filepath.EvalSymlinks(path)
	realFolder, noFolder := filepath.EvalSymlinks(folder)
	return hasPrefix(path, folder) || (noPath == nil && noFolder == nil && hasPrefix(realPath, realFolder))
}

// checkJournalFlags returns an error if doozer-backup refuses the flags in JOURNAL_FLAGS. It skips a
// value with quotes or escapes, which systemd has to split; the service runs the same check itself.
func checkJournalFlags(ctx context.Context, dir string) error {
	path, flags := packageFile(journalFlagsFile), ""
	text, _ := textfile.Read(path) // the file is optional
	for _, line := range textfile.Lines(text) {
		if f, _ := textfile.CutField(line); f.Name == "JOURNAL_FLAGS" {
			flags = f.Value
		}
	}
	if flags == "" || strings.ContainsAny(flags, `"'\`) {
		return nil
	}
	program, err := findBackup()
	if err != nil {
		return err
	}
	args := append([]string{"run", "-check", "-member", "-a", "127.0.0.1", "-d", dir}, strings.Fields(flags)...)
	if said, err := outputOf(ctx, program, args...); err != nil {
		return fmt.Errorf("%s: JOURNAL_FLAGS: %w: %s", path, err, said)
	}
	return nil
}
