package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/text/redact"
	env "github.com/ha/doozer/internal/text/variables"
)

// variables is the prefix of the environment variables that set flags.
const variables = "DOOZERD_"

// parseSettings reads the settings from the command line, the environment and the settings file. If
// the help was asked for, it writes that to help, and returns flag.ErrHelp.
func parseSettings(args []string, help io.Writer) (*options, error) {
	if len(args) == 1 && args[0] == manArg {
		return &options{mode: modeManual, manual: program().ManPage()}, nil
	}
	if len(args) == 1 && args[0] == markdownArg {
		return &options{mode: modeManual, manual: program().Markdown()}, nil
	}
	if len(args) > 0 && args[0] == "help" {
		return nil, cmp.Or(printHelp(help, args[1:]), flag.ErrHelp)
	}

	asked := new(options)
	fs := asked.flagSet()
	if err := fs.Parse(args); errors.Is(err, flag.ErrHelp) {
		printHelp(help, nil)
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%w (%s lists all flags)", settings.ExplainFlag(err), helpForAll)
	}
	if fs.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q (%s)", redact.Address(fs.Arg(0)), hintForWord(fs.Arg(0)))
	}
	asked.mode, _ = chooseMode(fs) // buildOptions reports a conflict
	if asked.mode.ignoresSettings() {
		if !settings.Given(fs)["listen"] {
			asked.peer.Addr = cmp.Or(os.Getenv(variables+"LISTEN"), os.Getenv(variables+"L"), asked.peer.Addr)
		}
		return asked, settings.CheckRepeatsInArgs(fs, args)
	}

	places := settings.Places{Prefix: variables, Environ: os.Environ(), FileFlag: "config"}
	beside, err := places.Read(fs)
	if err != nil {
		return nil, err
	}

	if err := refuseStoredDecisions(beside); err != nil {
		return nil, err
	}

	beside, empty := withoutEmpty(beside)
	opt, err := buildOptions(append(settings.Args(beside), args...))
	if err == nil {
		opt.empty, opt.peer.Command = empty, commandFor(opt, settings.Given(fs))
		err = cmp.Or(places.CheckEmptyVariables(opt.given), opt.checkEmptyNameService(), opt.checkSupersedeChoice())
	} else {
		err = settings.Blame(beside, err, func(fewer []settings.Setting) error {
			_, err := buildOptions(append(settings.Args(fewer), args...))
			return err
		})
	}
	return opt, err
}

// checkEmptyNameService returns an error if the variable of the name service is empty, and the node would
// bootstrap a cluster of its own instead.
func (opt *options) checkEmptyNameService() error {
	for _, name := range []string{variables + "B", "DOOZER_BOOT_URI"} {
		if env.Environ(os.Environ()).IsEmpty(name) && opt.names == "" && !opt.given["b"] && len(opt.peer.Attach) == 0 {
			return fmt.Errorf("%s is empty: give it a value, or unset it", name)
		}
	}
	return nil
}

// withoutEmpty separates out the settings that have no value, if their default is harmless. Templates
// leave such lines in a settings file.
func withoutEmpty(all []settings.Setting) (others, empty []settings.Setting) {
	for _, s := range all {
		if s.Value == "" && settings.NodeRow(s.Flag).Has(settings.EmptyIsUnset) {
			empty = append(empty, s)
		} else {
			others = append(others, s)
		}
	}
	return others, empty
}

// buildOptions returns the options for a command line that contains all settings.
func buildOptions(args []string) (*options, error) {
	opt := new(options)
	fs := opt.flagSet()
	if err := fs.Parse(args); err != nil {
		return nil, settings.ExplainFlag(err)
	}
	if err := settings.CheckValues(fs, settings.NodeNames(settings.EmptyIsValue)...); err != nil {
		return nil, err
	}
	opt.given, opt.values = settings.Given(fs), make(map[string]string)
	fs.VisitAll(func(f *flag.Flag) { opt.values[f.Name] = f.Value.String() })
	var err error
	opt.mode, err = chooseMode(fs)
	return opt, cmp.Or(err, settings.CheckRepeatsInArgs(fs, args), opt.validate())
}

// keepSettings reads the settings file again at each SIGHUP, until end is called. Without such a
// file that signal ends the program, as it does when its terminal is closed.
func keepSettings(args []string, opt *options, level *slog.LevelVar, log *slog.Logger) (end func()) {
	if opt.file == "" {
		return func() {}
	}
	hangups, ended := make(chan os.Signal, 1), make(chan struct{})
	signal.Notify(hangups, syscall.SIGHUP)
	go func() {
		defer close(ended)
		for range hangups {
			reloadSettings(args, opt, level, log)
		}
	}()

	return func() {
		signal.Stop(hangups)
		close(hangups)
		<-ended
	}
}

// reloadSettings reads the settings again. It applies those that can change while the node runs,
// and logs which others have changed.
func reloadSettings(args []string, begun *options, level *slog.LevelVar, log *slog.Logger) {
	now, err := parseSettings(args, io.Discard)
	if err != nil {
		log.Error("the settings are invalid; keeping the previous ones", "err", err)
		return
	}

	level.Set(now.level)
	log.Info("reloaded the settings", "loglevel", now.level)
	if later := changedSettings(begun, now, settings.Reloads); len(later) > 0 {
		log.Warn("some settings take effect only after a restart", "settings", later)
	}
}
