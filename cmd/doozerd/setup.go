package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/settings"
)

// setupVerb is "doozerd init" or "doozerd join".
type setupVerb interface {
	// describe adds the verb's flags, and returns its help.
	describe(fs *flag.FlagSet) cli.Topic
	run(ctx context.Context, args []string, stdout, stderr io.Writer) error
}

// setupTopics returns the parts of the manual page for these verbs.
func setupTopics() []cli.Topic {
	return []cli.Topic{new(initVerb).describe(new(flag.FlagSet)), new(joinVerb).describe(new(flag.FlagSet))}
}

// runSetup runs the verb in args[0], and returns the exit status.
func runSetup(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	var verb setupVerb = new(initVerb)
	if args[0] == "join" {
		verb = new(joinVerb)
	}
	fs := flag.NewFlagSet(args[0], flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	help := verb.describe(fs)

	words, err := parseMixed(fs, args[1:])
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprint(stdout, help.String())
		return 0
	case err != nil:
		err = cli.UsageError(settings.ExplainFlag(err).Error())
	default:
		err = verb.run(ctx, words, stdout, stderr)
	}

	switch {
	case err == nil:
		return 0
	case errors.As(err, new(cli.UsageError)):
		return reportFailure(stderr, fmt.Errorf("%s: %w (doozerd %[1]s -h)", args[0], err), 2)
	}
	return reportFailure(stderr, fmt.Errorf("%s: %w", args[0], err), 1)
}

// parseMixed parses flags before, between and after the arguments, and returns the arguments.
func parseMixed(fs *flag.FlagSet, args []string) (words []string, err error) {
	for {
		err = fs.Parse(args)
		if err != nil {
			return nil, err
		}
		if fs.NArg() == 0 {
			return words, settings.CheckValues(fs)
		}
		words, args = append(words, fs.Arg(0)), fs.Args()[1:]
	}
}
