package main

import (
	"os"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/ha/doozer/internal/test/kit/platform"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/text/variables"
)

// thePlatform is the key of the variables that a script's platform sets.
const thePlatform = "platform"

// enterPlatform gives a script the variables of a platform. A script has no terminal either.
func enterPlatform(env *testscript.Env, p platform.Platform) {
	env.Vars = append(env.Vars, p.Variables...)
	env.Values[thePlatform] = p.Variables
}

// inEachPlatform runs some scripts once for each platform. The short tests run them only in the union.
func inEachPlatform(t *testing.T, run func(*testing.T, platform.Platform)) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	testenv.SkipInCI(t)
	t.Setenv(testenv.Raced, "") // selects all scripts, since no build with the detector runs this test
	for _, p := range platform.All() {
		t.Run(p.Name, func(t *testing.T) { run(t, p) })
	}
}

func TestEachPlatformWithOneNode(t *testing.T) { inEachPlatform(t, runScripts) }

// unsetEmptyVariables makes "env DOOZER_USER=" in a script unset the variable, for which testscript has no
// command. A script that tests empty variables sets KEEP_EMPTY.
func unsetEmptyVariables() {
	for _, name := range variables.Settings() {
		if os.Getenv(name) == "" && os.Getenv("KEEP_EMPTY") == "" {
			_ = os.Unsetenv(name) // fails only for an invalid name
		}
	}
}
