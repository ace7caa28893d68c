package settings

import (
	"errors"
	"flag"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// program returns a flag set with several kinds of flags.
func program() *flag.FlagSet {
	fs := flag.NewFlagSet("prog", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.Int("fill", 0, "")
	fs.Int("max-bytes", 0, "")
	fs.Bool("pprof", false, "")
	fs.String("name", "", "")
	fs.String("config", "", "")
	return fs
}

// read calls Read with a command line, an environment and the text of a file.
func read(t *testing.T, args, environ, file string) ([]Setting, error) {
	t.Helper()
	t.Chdir(t.TempDir())
	assert.Equal(t, nil, os.WriteFile("conf", []byte(file), 0o644))
	fs := program()
	assert.Equal(t, nil, fs.Parse(strings.Fields(args)))
	return Places{Prefix: "PROG_", Environ: strings.Fields(environ), FileFlag: "config"}.Read(fs)
}

func TestWhatCounts(t *testing.T) {
	file := "\ufeff# all there is\r\n; fill = 3\r\nfill = 1\r\nmax-bytes=2\nname = \"a = b\" \n pprof = true"
	found, err := read(t, "-fill 9", "PATH=/bin PROG_MAX_BYTES=8 PROG_NAME= PROG_FILL=7 PROG_CONFIG=conf", file)
	assert.Equal(t, nil, err)
	assert.Equal(t, []Setting{
		{"max-bytes", "8", "PROG_MAX_BYTES"},
		{"config", "conf", "PROG_CONFIG"},
		{"name", "a = b", "conf:5"},
		{"pprof", "true", "conf:6"},
	}, found)
	fs := program()
	assert.Equal(t, nil, fs.Parse(append(Args(found), "-fill", "9")))
	for name, want := range map[string]string{"fill": "9", "max-bytes": "8", "pprof": "true", "name": "a = b"} {
		assert.Equal(t, want, fs.Lookup(name).Value.String())
	}

	found, err = read(t, "-config conf", "PROG_CONFIG=other", "name = x")
	assert.Equal(t, nil, err)
	assert.Equal(t, []Setting{{"name", "x", "conf:1"}}, found)
}

func TestWrongNames(t *testing.T) {
	for _, c := range []struct{ environ, file, want string }{
		{"PROG_MAXBYTES=1", "", "PROG_MAXBYTES: there is no such setting: is it PROG_MAX_BYTES?"},
		{"PROG_JUGGLE=1", "", "PROG_JUGGLE: there is no such setting"},
		{"", "\nfil = 1", `conf:2: there is no setting "fil": is it fill?`},
		{"", "-name = 1", `conf:1: there is no setting "-name": is it name?`},
		{"", "config = x", `conf:1: there is no setting "config"`},
		{"", "= 1", `conf:1: there is no setting ""`},
		{"", "x = 1\ny = 2", "conf:1: there is no setting \"x\"\nconf:2: there is no setting \"y\""},
		{"", "# all nodes fill = 1 name = x\n", "conf: its line breaks are lost, and all is on one line: " +
			"copy it again, and put quotes around a variable that holds it"},
		{"", "pprof", `conf:1: "pprof" does not have the form name = value`},
	} {
		_, err := read(t, "-config conf", c.environ, c.file)
		assert.Equal(t, c.want, err.Error())
	}
	_, err := read(t, "-config missing", "", "")
	assert.T(t, errors.Is(err, os.ErrNotExist), err)
}

// Kubernetes sets such variables in containers for a service named prog.
func TestVariablesOfKubernetes(t *testing.T) {
	found, err := read(t, "",
		"PROG_PORT=tcp://10.0.0.1:8046 PROG_SERVICE_HOST=10.0.0.1 PROG_SERVICE_PORT_WEB=8080 PROG_PORT_8046_TCP_ADDR=10.0.0.1 "+
			"PROG_WEB_SERVICE_HOST=10.0.0.2 PROG_WEB_SERVICE_PORT=80 PROG_WEB_PORT=tcp://10.0.0.2:80", "")
	assert.Equal(t, nil, err)
	assert.Equal(t, 0, len(found))
	_, err = read(t, "", "PROG_PORT=8046", "")
	assert.T(t, err != nil)
}

// TestLineEnds reads a file with the line ends of each system. If its first line did not end, the
// whole file would be a comment.
func TestLineEnds(t *testing.T) {
	for _, end := range []string{"\n", "\r\n", "\r"} {
		found, err := read(t, "-config conf", "",
			strings.Join([]string{"# all nodes", "fill = 1", "name = x", ""}, end))
		assert.Equal(t, nil, err)
		assert.Equal(t, []Setting{{"fill", "1", "conf:2"}, {"name", "x", "conf:3"}}, found)
	}
}

func TestExplainFlag(t *testing.T) {
	for args, want := range map[string]string{
		"-pprof=yes":              `-pprof: "yes" is neither true nor false`,
		"-fill=doozer:?sk=GEHEIM": "-fill: parse error",
		"-nosuch":                 "flag provided but not defined: -nosuch",
		"-GEHEIM42":               NoFlag,
		"-=sk=GEHEIM":             "a flag is written as -name or -name=value",
	} {
		err := program().Parse([]string{args})
		assert.Equal(t, want, ExplainFlag(err).Error())
	}
}

func TestBlame(t *testing.T) {
	all := []Setting{{"a", "1", "A"}, {"b", "2", "f:1"}, {"c", "3", "f:2"}}
	tooMuch := errors.New("a and c are too much")
	try := func(s []Setting) error {
		if s[0].Flag == "a" && s[len(s)-1].Flag == "c" {
			return tooMuch
		}
		return nil
	}

	assert.Equal(t, "A, f:2: a and c are too much", Blame(all, tooMuch, try).Error())
	commented := []Setting{{"a", "1 # one", "f:1"}}
	wrong := func(s []Setting) error { return map[bool]error{true: tooMuch}[len(s) > 0] }
	assert.Equal(t, "f:1: a and c are too much (a comment needs a line of its own)",
		Blame(commented, tooMuch, wrong).Error())
	always := func([]Setting) error { return tooMuch }
	assert.Equal(t, tooMuch, Blame(all, tooMuch, always))
}
