// Package version describes the build of a program.
//
// The file VERSION is the one place for the number of a release. The tag, the programs, packages,
// images and clients take it from there. A build before that release is named v1.0.0-DEV+..., which
// sorts below the release and its candidates: see internal/release/version.sh.
package version

import (
	_ "embed"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/supported"
)

// number is the release that this source is, or leads to, such as "1.2.3\n".
//
//go:embed VERSION
var number string

// release is the version that the Makefile has given to the build:
// -ldflags "-X github.com/ha/doozer/cmd/internal/version.release=v1.2.3".
var release string

// Short returns the version: a release, or a pseudo-version that names the commit.
func Short() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		return shortVersion(info)
	}
	return "unknown"
}

// Long returns one line with the version, the commit and its time, the compiler and the platform.
func Long() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = new(debug.BuildInfo)
	}
	return fmt.Sprintf("%s (%s%s %s/%s)", shortVersion(info), commitDetails(info), runtime.Version(), runtime.GOOS,
		runtime.GOARCH)
}

func shortVersion(info *debug.BuildInfo) string {
	if release != "" {
		return release
	}
	return versionOfModule(info.Main.Version, "v"+strings.TrimSpace(number))
}

// versionOfModule returns the version of a build without the Makefile. The go command derives the
// module's version from tags, so it lags behind the source's version until the release is tagged.
func versionOfModule(module, source string) string {
	if slices.Compare(supported.Numbers(module), supported.Numbers(source)) >= 0 {
		return module
	}

	// A pseudo-version ends with the time and the commit: v0.0.0-20261218043100-0123456789ab+dirty.
	if parts := strings.Split(module, "-"); len(parts) > 2 {
		return source + "-DEV+g" + strings.ReplaceAll(parts[len(parts)-1], "+", ".")
	}
	return source + "-DEV"
}

// commitDetails returns the commit, its time, and whether files were changed since, as far as the
// build recorded that.
func commitDetails(info *debug.BuildInfo) string {
	of := map[string]string{}
	for _, s := range info.Settings {
		of[s.Key] = s.Value
	}
	if of["vcs.revision"] == "" {
		return ""
	}
	changed := ""
	if of["vcs.modified"] == "true" {
		changed = ", modified"
	}
	return fmt.Sprintf("commit %.12s%s, %s, ", of["vcs.revision"], changed, of["vcs.time"])
}
