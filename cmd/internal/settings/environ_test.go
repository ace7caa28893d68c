package settings

import (
	"os"
	"testing"
)

func TestCleanEnviron(t *testing.T) {
	t.Setenv("DOOZER_RWSECRET", "geheim\r")
	t.Setenv("DOOZER_URI", `"10.0.0.1:8046" `)
	t.Setenv("DOOZERD_MAX_BYTES", "64MB\r\n")
	t.Setenv("DOOZER_HOME", `"x"`)
	t.Setenv("OTHER", "x\r")
	if err := CleanEnviron(); err != nil {
		t.Fatal(err)
	}

	for name, want := range map[string]string{
		"DOOZER_RWSECRET":   "geheim",
		"DOOZER_URI":        "10.0.0.1:8046",
		"DOOZERD_MAX_BYTES": "64MB",
		"DOOZER_HOME":       `"x"`,
		"OTHER":             "x\r",
	} {
		if got := os.Getenv(name); got != want {
			t.Errorf("%s: %q", name, got)
		}
	}
}
