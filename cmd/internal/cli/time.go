package cli

import (
	"os"
	"time"
	_ "time/tzdata" // the image, and many small systems, have no database of zones

	"github.com/ha/doozer/internal/text/quantity"
)

// ParsePast reads a time of the command line, in the zone of this process.
func ParsePast(text string, now time.Time) (time.Time, error) {
	return quantity.ParsePastIn(text, now.Local(), os.Getenv("TZ"))
}
