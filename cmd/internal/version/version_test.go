package version

import (
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestCommit(t *testing.T) {
	info := &debug.BuildInfo{Settings: []debug.BuildSetting{
		{Key: "vcs.revision", Value: "0123456789abcdef0123"},
		{Key: "vcs.time", Value: "2026-12-18T04:31:00Z"},
		{Key: "vcs.modified", Value: "false"},
	}}
	assert.Equal(t, "commit 0123456789ab, 2026-12-18T04:31:00Z, ", commitDetails(info))
	info.Settings[2].Value = "true"
	assert.Equal(t, "commit 0123456789ab, modified, 2026-12-18T04:31:00Z, ", commitDetails(info))
	assert.Equal(t, "", commitDetails(new(debug.BuildInfo)))
}

func TestShort(t *testing.T) {
	assert.T(t, regexp.MustCompile(`^\d+\.\d+\.\d+\n$`).MatchString(number), "VERSION has three numbers, not", number)
	assert.Equal(t, "v"+strings.TrimSpace(number)+"-DEV", shortVersion(new(debug.BuildInfo)))
	assert.Equal(t, "v99.2.3", shortVersion(&debug.BuildInfo{Main: debug.Module{Version: "v99.2.3"}}))
}

func TestVersionOfModule(t *testing.T) {
	for module, want := range map[string]string{
		"":                                     "v1.10.0-DEV",
		"(devel)":                              "v1.10.0-DEV",
		"v0.0.0-20261218043100-0123456789ab":   "v1.10.0-DEV+g0123456789ab",
		"v1.9.1-0.20261218043100-0123456789ab": "v1.10.0-DEV+g0123456789ab",
		"v1.9.1-0.20261218043100-0123456789ab+dirty": "v1.10.0-DEV+g0123456789ab.dirty",
		"v1.9.0+dirty":                          "v1.10.0-DEV",
		"v1.10.0-rc.1":                          "v1.10.0-rc.1",
		"v1.10.0":                               "v1.10.0",
		"v1.10.1-0.20261218043100-0123456789ab": "v1.10.1-0.20261218043100-0123456789ab",
	} {
		assert.Equal(t, want, versionOfModule(module, "v1.10.0"), module)
	}
}

func TestLong(t *testing.T) {
	assert.T(t, regexp.MustCompile(`^\S+ \(.*go1\S* \w+/\w+\)$`).MatchString(Long()), Long())
}
