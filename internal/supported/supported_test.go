package supported

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestCheck(t *testing.T) {
	for version, isRefused := range map[string]bool{
		"v1.9.0":                            true,
		"v1.9.7+4.g0123456789ab":            true,
		"v1.2.0-DEV":                        true,
		"v0.0.0-20261218043100-0123456789a": true,
		"v1.10.0":                           true,
		"v1.11.0-DEV+1500.g0123456789ab":    false,
		"v1.11.0":                           false,
		"v2.0.0":                            false,
		"unknown":                           false,
		"":                                  false,
	} {
		assert.Equal(t, isRefused, Check("a:8046", version) != nil, version)
	}
}

func TestErrorNamesTheStep(t *testing.T) {
	assert.Equal(t, "a:8046 runs v1.9.0: stop all nodes, or roll to 1.11.0 first", Check("a:8046", "v1.9.0").Error())
	assert.Equal(t, "a:8046 runs a release before 1.11.0: stop all nodes, or roll to 1.11.0 first",
		(&TooOldError{Addr: "a:8046"}).Error())
}
