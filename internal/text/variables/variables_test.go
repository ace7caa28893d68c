package variables

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/platform"
)

func TestUnknown(t *testing.T) {
	for environ, want := range map[string]string{
		"DOOZER_URL=a":                      "DOOZER_URL",
		"doozer_uri=a":                      "doozer_uri",
		"\ufeffDOOZER_RWSECRET=a":           "\ufeffDOOZER_RWSECRET",
		"DOOZER_PORT=8046":                  "DOOZER_PORT",
		"DOOZER_PORT=tcp://a DOOZER_HOST=a": "DOOZER_HOST",
		"DOOZER_URL= DOCKER_TLS_CERT=a DOOZERD_L=a DOOZER=a DOOZER_RWSECRET_OLD_FILE=a DOOZER_REV=1": "",
	} {
		assert.Equal(t, want, Environ(strings.Fields(environ)).Unknown(), environ)
	}
	assert.Equal(t, "", Environ(platform.Union().Variables).Unknown())
}

func TestWithRemovesEmptyVariables(t *testing.T) {
	assert.Equal(t, Environ{"AB=2", "C=", "D=5"}, Environ{"A=1", "AB=2", "C=", "D=4"}.With("A=", "D=5", "E="))
}
