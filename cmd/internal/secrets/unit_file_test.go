package secrets

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestLinesThatSystemdReads(t *testing.T) {
	packaged, err := os.ReadFile("../../../internal/release/etc/secrets")
	assert.Equal(t, nil, err)
	for _, text := range []string{
		"", string(packaged), "\ufeff" + string(packaged) + "DOOZER_RWSECRET=a\n",
		"DOOZER_RWSECRET=a\r\nDOOZER_ROSECRET=b\r\n", "DOOZER_RWSECRET=a\rDOOZER_ROSECRET=b",
		"  DOOZER_RWSECRET = 'a b'\n\n; it's a note\nDOOZER_ROSECRET=\"b'\"\n",
		"DOOZER_RWSECRET=it's\nDOOZER_ROSECRET=b==\n", "DOOZER_RWSECRET=a\\\\\nDOOZER_ROSECRET=b\n",
		"DOOZER_RWSECRET=a\\\nb\n", "NOTE='two\nlines'\nDOOZER_RWSECRET=a\n",
		"# caf\xe9\n#export DOOZER_RWSECRET='old\nDOOZER_RWSECRET=a\n",
	} {
		line, fault := findIgnoredLine(text)
		assert.Equal(t, "", fault, text, line)
	}
}

func TestLinesThatSystemdIgnores(t *testing.T) {
	for _, c := range []struct {
		text string
		line int
		says string
	}{
		{"# note\nexport DOOZER_RWSECRET=hush\n", 2, `begins with "export"`},
		{"\ufeffDOOZER_RWSECRET=hush\n", 1, "byte order mark"},
		{"A=1\n\ufeffDOOZER_ROSECRET=hush\n", 2, "byte order mark"},
		{"\xff\xfeD\x00O\x00", 1, "UTF-16"},
		{"Environment=DOOZER_RWSECRET=hush\n", 1, "called Environment, and not DOOZER_RWSECRET"},
		{"Environment=\"DOOZER_ROSECRET_FILE=/hush\"\n", 1, "not DOOZER_ROSECRET_FILE"},
		{"DOOZER_RWSECRET=hush;DOOZER_ROSECRET=hush\n", 1, "not DOOZER_ROSECRET"},
		{"hush\n", 1, `without "="`},
		{"DOOZER_RWSECRET: hush\n", 1, `without "="`},
		{"DOOZER_RWSECRET: hush==\n", 1, "not the name of a variable"},
		{"set DOOZER_RWSECRET=hush\n", 1, "not the name of a variable"},
		{"\u00a0DOOZER_RWSECRET=hush\n", 1, "not the name of a variable"},
		{"DOOZER_RWSECRET=hush\xe9\n", 1, "not UTF-8"},
		{"# C:\\\nDOOZER_RWSECRET=hush\n", 1, "backslash"},
		{"DOOZER_RWSECRET=hush\\\nDOOZER_ROSECRET=hush\n", 1, "takes DOOZER_ROSECRET for a part"},
		{"A='1\n2'\nDOOZER_RWSECRET='hush\nDOOZER_ROSECRET=hush\n", 3, "takes DOOZER_ROSECRET for a part"},
		{"DOOZER_RWSECRET=\"hush\\\"\nDOOZER_ROSECRET=hush\n", 1, "takes DOOZER_ROSECRET for a part"},
		{"DOOZER_RWSECRET=hush DOOZER_ROSECRET=hush\n", 1, "takes DOOZER_ROSECRET for a part"},
	} {
		line, fault := findIgnoredLine(c.text)
		assert.Equal(t, c.line, line, c.text)
		assert.T(t, strings.Contains(fault, c.says) && !strings.Contains(fault, "hush"), c.text, fault)
	}
}

// systemd also starts a service whose file is a link to nothing.
func TestUnitFileThatCannotBeRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secrets")
	assert.Equal(t, nil, CheckUnitFile(path, nil))
	assert.Equal(t, nil, os.Symlink("elsewhere", path))
	assert.NotEqual(t, nil, CheckUnitFile(path, nil))
}

func TestLinesThatSetAnotherSecret(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secrets")
	for value, says := range map[string]string{
		"hush+/==": "", "'hush $a #'": "", `"hush b"`: "", "'h`u$(s`h${'": "",
		"hush\nDOOZER_RWSECRET_OLD='$(hush)'": "",
		"$(hush -hex 24)":                     "Nothing expands", `"${hush}"`: "Nothing expands", "`hush`": "Nothing expands",
		"$hush": "Nothing expands", "<hush>": "Nothing expands", "{{ hush }}": "Nothing expands",
		"$HUSH_V2": "Nothing expands", "'${hush:-x}'": "Nothing expands", "<new hush>": "Nothing expands",
		"'{{.Values.hush}}'": "Nothing expands", "'<hush9!Kq>'": "", "'$hushKq2'": "", "'a${hush}K'": "", "'`hush#K`'": "",
		"'${hushKey}'": "Nothing expands", "'$(hushKey)'": "Nothing expands", "'${var.hush}'": "Nothing expands",
		"hush # note": "single quotes", "hush;": "single quotes", `hush\a`: "single quotes",
		"": "is empty", "hush\nDOOZER_RWSECRET=b": "secrets:2: DOOZER_RWSECRET is set twice",
		"hush\nEnvironmentFile=/more": "only in a unit",
	} {
		assert.Equal(t, nil, os.WriteFile(path, []byte("DOOZER_RWSECRET="+value+"\n"), 0o600))
		said := ""
		err := CheckUnitFile(path, func(text string) { said += text })
		assert.Equal(t, says == "Nothing expands" || says == "only in a unit", err != nil, value, err)
		if err != nil {
			said = err.Error()
		}
		assert.Equal(t, says == "", said == "", value, said)
		assert.T(t, strings.Contains(said, says) && !strings.Contains(said, "hush"), value, said)
	}
}

func TestLostLineBreaksAreNamed(t *testing.T) {
	for _, text := range []string{
		"DOOZER_RWSECRET=hushDOOZER_ROSECRET=hush\n", "# note DOOZER_RWSECRET=hush DOOZER_ROSECRET=hush\n",
	} {
		said := fmt.Sprint(CheckUnitText("secrets", text, nil))
		assert.T(t, strings.Contains(said, "line break") && !strings.Contains(said, "hush"), said)
	}
}
