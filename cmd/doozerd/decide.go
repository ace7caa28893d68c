package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/term"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/peer"
)

// This file has the recovery commands that an operator gives to the node on this machine: -force-quorum,
// -follow and -raise-revisions. They are called decisions.

// backupDataDir is the directory in which the packaged backup service keeps its backup. The recovery
// runbook also copies a backup there.
const backupDataDir = "/var/lib/doozer-backup"

// addDecisionFlags adds the flags -force-quorum, -follow and -raise-revisions, and their options.
func (opt *options) addDecisionFlags(fs *flag.FlagSet) {
	fs.Bool("force-quorum", false,
		"after a permanent loss of quorum: make the running node with these settings, and the survivors that it "+
			"reaches, the only members. Shows what may be lost, asks, and exits")
	fs.BoolVar(&opt.supersede, "supersede", false,
		"with -force-quorum: make the lost members stop serving when they meet the forced "+
			"cluster. Also settles a split brain in favour of this node. With -yes, give either -supersede or -supersede=false")
	fs.StringVar(&opt.backup, "backup", "",
		"with -force-quorum: list the writes that the survivors lack, from the backup or snapshot at this `path`, "+
			"which can be /dev/stdin (default: "+backupDataDir+", if it exists)")
	fs.BoolVar(&opt.peer.Drill, "drill", false,
		"practise -force-quorum on a copied disk: talk only to nodes that have this flag too, so that "+
			"the real cluster is not affected. To keep real clients away, the node ignores -http, -dns and -etcd, and "+
			"needs a port that is neither the default nor in -peers")
	fs.StringVar(&opt.reverse, "reverse", "",
		"with -supersede, if the wrong side was forced with -supersede before: the cluster `id` of that side")
	fs.StringVar(&opt.follow, "follow", "",
		"after a split brain: make the running node with these settings join the cluster with this `id`. Lists the "+
			"writes that would be lost, asks, saves the node's own data as a snapshot, and exits")
	fs.Bool("raise-revisions", false,
		"after a split brain is settled: move the cluster's revision above the fencing tokens of both sides. "+
			"No data is lost, and session leases are longer meanwhile. Asks first, and exits")
	fs.BoolVar(&opt.yes, "yes", false, "confirm -force-quorum, -follow or -raise-revisions")
}

// validateDecision checks how -force-quorum, -follow and -raise-revisions are combined with other flags.
func (opt *options) validateDecision() error {
	switch decides := opt.mode.decides(); {
	case opt.supersede && opt.mode != modeForceQuorum:
		return errors.New("-supersede needs -force-quorum")
	case opt.backup != "" && opt.mode != modeForceQuorum:
		return errors.New("-backup needs -force-quorum")
	case opt.reverse != "" && !opt.supersede:
		return errors.New("-reverse needs -force-quorum -supersede")
	case !decides && opt.yes:
		return errors.New("-yes needs -force-quorum, -follow or -raise-revisions")
	case !decides:
	case opt.peer.Recover == "":
		return errors.New("-force-quorum, -follow and -raise-revisions need the settings of a node with a journal: " +
			"give its -config, or its flags")
	}
	return nil
}

// checkSupersedeChoice returns an error if -yes would leave supersedeQuestion without an answer.
func (opt *options) checkSupersedeChoice() error {
	if opt.mode != modeForceQuorum || !opt.yes || opt.given["supersede"] || opt.peer.Drill {
		return nil
	}
	return errors.New("-force-quorum -yes needs a choice: -supersede stops the lost members if they return. " +
		"With -supersede=false they can serve their old data again")
}

// refuseStoredDecisions returns an error if a flag that is only for the command line, such as
// -force-quorum, is in the environment or the settings file. There it would apply at each start.
func refuseStoredDecisions(stored []settings.Setting) error {
	for _, s := range stored {
		if settings.NodeRow(s.Flag).Scope == settings.CommandLine {
			return fmt.Errorf("%s: -%s is for the command line only", s.From, s.Flag)
		}
	}
	return nil
}

// supersedeQuestion is the question that -supersede answers.
const supersedeQuestion = "If the lost members return, this cluster can supersede them: they stop serving, and keep their data.\n" +
	"Answer y in a real outage. On a copied disk, answer n, and use -drill next time.\nSupersede the lost members?"

// decide runs -follow, -force-quorum or -raise-revisions.
func decide(ctx context.Context, opt *options, stdout, stderr io.Writer) (err error) {
	cfg := opt.peer
	if cfg.Keys, err = opt.openKeys(); err != nil {
		return err
	}
	confirm := func(plan string) (bool, error) {
		lines := strings.Split(plan, "\n") // the plan can contain paths that clients chose, so it is sanitized
		for i, line := range lines {
			lines[i] = cli.PrintableText(line)
		}
		if _, err := io.WriteString(stdout, strings.Join(lines, "\n")); err != nil || opt.yes {
			return opt.yes, err
		}
		if !term.IsTerminal(int(os.Stdin.Fd())) {
			return false, fmt.Errorf("%w: without a terminal, confirm with -yes", peer.ErrDeclined)
		}
		return cli.Confirm(ctx, os.Stdin, stdout, "Continue?")
	}

	if opt.mode == modeForceQuorum {
		backup, remove, err := spoolPipe(ctx, opt.backup)
		if err != nil {
			return fmt.Errorf("-backup: %w", err)
		}
		defer remove()
		force := peer.Force{Confirm: confirm, Supersede: opt.supersede, Reverse: opt.reverse,
			Backup: backup, UsualBackup: backupDataDir}
		if !opt.given["supersede"] {
			force.Declare = func() (bool, error) { return cli.Confirm(ctx, os.Stdin, stdout, supersedeQuestion) }
		}
		if err := force.Run(ctx, cfg); err != nil {
			return fmt.Errorf("-force-quorum: %w", err)
		}
		_, err = fmt.Fprintln(stdout, "The cluster serves. Start new nodes as usual, with empty journals.")
		return err
	}
	if opt.mode == modeRaiseRevisions {
		if err := opt.raiseRevisions(ctx, cfg, confirm, console{stdout, stderr}); err != nil {
			return fmt.Errorf("-raise-revisions: %w", err)
		}
		return nil
	}
	if err := peer.Follow(ctx, cfg, opt.follow, confirm); err != nil {
		return fmt.Errorf("-follow: %w", err)
	}
	_, err = fmt.Fprintf(stdout, "The node serves the cluster %s.\n", opt.follow)
	return err
}

// commandFor returns the doozerd command line, with settings, by which an operator addresses this node.
// typed has the flags given on the command line. With -config, only those flags are repeated.
func commandFor(opt *options, typed map[string]bool) string {
	words := []string{"doozerd"}
	for _, name := range settings.NodeNames(settings.FindsNode) {
		value := opt.values[name]
		if value == "" || !opt.given[name] || opt.file != "" && name != "config" && !typed[name] {
			continue
		}
		switch {
		case name == "drill":
			words = append(words, "-drill="+value)
			continue
		case name == "peers":
			value = strings.Join(opt.peer.Attach, ",")
		case settings.NodeRow(name).Has(settings.IsPath):
			if path, err := filepath.Abs(value); err == nil {
				value = path
			}
		}
		words = append(words, "-"+name, cli.ShellWord(value))
	}
	return strings.Join(words, " ")
}
