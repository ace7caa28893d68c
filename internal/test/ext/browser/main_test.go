// Package browser tests the web UI in Chromium.
package browser

import (
	"os"
	"testing"

	"github.com/ha/doozer/internal/test/ext/webtest"
)

func TestMain(m *testing.M) {
	status := webtest.Run(m)
	browser.close()
	os.Exit(status)
}

func TestTrackPrograms(t *testing.T) { webtest.TrackPrograms(t) }
