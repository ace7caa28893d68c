package quantity

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/ha/doozer/internal/text/lazy"
	"github.com/ha/doozer/store"
)

// sizeForm is a number, with commas between groups of three digits or without, and a unit.
var sizeForm = lazy.Regexp(`^([1-9][0-9]{0,2}(?:,[0-9]{3})+|[0-9]*)((?:\.[0-9]*)?)[\s\p{Z}]*([A-Za-z]*)$`)

// ParseSize reads a number of bytes, which may have a unit: 500000, 64MB, 1.5GiB. For a text that it
// accepts, the result is that of store.ParseSize, by which nodes read quotas. But that function silently
// drops decimal commas and fractions of bytes, whereas this one returns an error that shows the right
// form.
func ParseSize(text string) (int64, error) {
	text = strings.TrimSpace(text)
	n, err := store.ParseSize([]byte(text))
	parts := sizeForm().FindStringSubmatch(text)
	point, isDecimal := decimalComma(text)
	switch {
	case err == nil && parts == nil && isDecimal && sizeForm().MatchString(point):
		return 0, fmt.Errorf("%.40q has a comma: write %s", text, point)
	case err != nil || parts == nil:
		return 0, fmt.Errorf("%.40q is not a size: write bytes, as in 500000, or a unit, as in 64MB or 1.5GiB", text)
	}

	fraction, _ := strconv.ParseFloat("0"+parts[2], 64) // cannot fail: sizeForm matches only digits here
	bytes := parts[3] == "" || strings.EqualFold(parts[3], "B")
	isThousands := bytes && len(parts[2]) == len(".000") // many people separate thousands with a point
	if isThousands || fraction > 0 && (n == 0 || bytes) {
		return 0, fmt.Errorf("%.40q is not a whole number of bytes: is a unit missing, as in 1.5GB?", text)
	}
	return n, nil
}

// FormatSize writes a rounded size in a form that ParseSize takes.
func FormatSize(n int64) string {
	text := humanize.Bytes
	if n%(1<<20) == 0 {
		text = humanize.IBytes
	}
	return strings.ReplaceAll(text(uint64(max(n, 0))), " ", "")
}

// Size is a flag with a size in bytes.
type Size int64

// String returns the size in a short form.
func (s *Size) String() string { return FormatSize(int64(*s)) }

// Set reads the size.
func (s *Size) Set(text string) error {
	n, err := ParseSize(text)
	if err == nil {
		*s = Size(n)
	}
	return err
}

// minMeantSize is the smallest limit in bytes that DoubtSize accepts as intended. A smaller number was
// probably meant as megabytes.
const minMeantSize = 50_000

// DoubtSize returns a warning if the size limit called name is so small that its unit is probably
// missing. Otherwise it returns "", also for a size that is not positive, which stands for no limit.
func DoubtSize(name string, bytes int64) string {
	if bytes <= 0 || bytes >= minMeantSize {
		return ""
	}
	return fmt.Sprintf("%s is only %d bytes: check its unit, as in %[2]dMB", name, bytes)
}
