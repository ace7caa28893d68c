package main

import (
	"flag"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestWrongValuesShowTheRightForm has spellings that people try.
func TestWrongValuesShowTheRightForm(t *testing.T) {
	for flag, want := range map[string]string{
		"-max-bytes=1,5GB":   "write 1.5GB",
		"-max-bytes=10gigs":  "as in 64MB",
		"-histbytes=1.5":     "is a unit missing",
		"-hist=0100":         "leave it out",
		"-max-clients=many":  "as in 1000",
		"-timeout=1 minute":  "as in 90",
		"-fill=0,05":         "write 0.05",
		"-pulse=0":           "above zero",
		"-drain=-1":          "write 0 or more",
		"-max-watches=-1":    "write 0 or more",
		"-tlsclients=yes":    "true nor false",
		"-loglevel=warning":  "write debug, info, warn or error",
		"-logformat=xml":     "text nor json",
		"-a=10.0.0.1":        "host:port",
		"-a=,":               "host:port",
		"-l=10.0.0.1:http":   "a number up to 65535",
		"-dns=10.0.0.1":      "host:port",
		"-dns-zone=a b":      "services.example.com",
		"-dns-consul=consul": "dc1.consul",
		"-dns-dir=services":  "bad path",
	} {
		if _, err := parseSettings([]string{flag}, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", flag, err, want)
		}
	}
}

// TestEmptyValues gives each flag the value of a variable that is not set. -b then means no name
// service, and -w and -advertise have their defaults. All others would turn something off without a
// message.
func TestEmptyValues(t *testing.T) {
	testenv.Unsetenv(t, "DOOZER_BOOT_URI")
	new(options).flagSet().VisitAll(func(f *flag.Flag) {
		for _, value := range []string{"", " "} {
			_, err := parseSettings([]string{"-" + f.Name + "=" + value}, io.Discard)
			if allowed := slices.Contains([]string{"b", "w", "http", "advertise"}, f.Name) &&
				value == ""; allowed != (err == nil) {
				t.Errorf("-%s=%q gives the error %v: a flag that may be empty needs both its name in this test, "+
					"and EmptyIsValue in cmd/internal/settings/node.go", f.Name, value, err)
			}
		}
	})

	for _, flag := range []string{"-tlsca=", "-data-dir=", "-config=", "-dns-user=", "-restore="} {
		if _, err := parseSettings([]string{flag}, io.Discard); err == nil ||
			!strings.Contains(err.Error(), "is a variable not set?") {
			t.Errorf("%s %v", flag, err)
		}
	}
}

// TestEachFlagSetsAnOption gives each flag a value that it accepts.
func TestEachFlagSetsAnOption(t *testing.T) {
	new(options).flagSet().VisitAll(func(f *flag.Flag) {
		var defaults, opt options
		defaults.flagSet()
		fs := opt.flagSet()
		if !slices.ContainsFunc([]string{"true", "7", "debug"}, func(value string) bool {
			return fs.Set(f.Name, value) == nil
		}) {
			t.Errorf("-%s accepts no value of this test: add one that is not its default to the list above", f.Name)
		} else if opt.mode, _ = chooseMode(fs); reflect.DeepEqual(defaults, opt) {
			t.Errorf("-%s changes no option: bind it to a field of options in flags.go", f.Name)
		}
	})
}

// TestMessagesHaveNoSecret gives an address with a secret, and with a mistake, to each flag that
// can have a wrong value.
func TestMessagesHaveNoSecret(t *testing.T) {
	for _, addr := range []string{
		"doozer:?ca=10.0.0.1:80&sk=GEHEIM",
		"doozer:?ca=10.0.0.1:80%26sk%3DGEHEIM",
		"10.0.0.1?sk=GEHEIM:80",
		"u:GEHEIM@10.0.0.1",
	} {
		for _, args := range [][]string{
			{addr},
			{"-a", addr},
			{"-l", addr},
			{"-w", addr},
			{"-advertise", addr},
			{"-b", addr + "&ca=:"},
			{"-hist", addr},
			{"-timeout", addr},
			{"-max-bytes", addr},
			{"-loglevel", addr},
			{"-pprof=" + addr},
			{"-logformat", addr},
			{"-c", addr},
			{"-dns", addr},
			{"-dns-zone", addr},
			{"-dns-consul", addr},
			{"-dns-dir", addr},
		} {
			var says strings.Builder
			if _, err := parseSettings(args, io.Discard); err == nil {
				t.Errorf("%q is taken", args)
			} else if reportFailure(&says, err, 2); strings.Contains(says.String(), "GEHEIM") {
				t.Errorf("%q: %s", args, &says)
			}
		}
	}
}
