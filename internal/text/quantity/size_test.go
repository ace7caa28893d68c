package quantity

import (
	"strings"
	"testing"

	"github.com/ha/doozer/store"
)

func TestParseSize(t *testing.T) {
	for text, want := range map[string]int64{
		"0":          0,
		"10":         10,
		"0100":       100,
		" 64MB\n":    64e6,
		"1.5 KiB":    1536,
		"64\u00a0MB": 64e6,
		".5k":        500,
		"2gb":        2e9,
		"5B":         5,
		"1,000,000":  1e6,
		"64,000 kB":  64e6,
		"1.0":        1,
		"0.0MB":      0,
	} {
		if n, err := ParseSize(text); n != want || err != nil {
			t.Errorf("%q: %d, %v; want %d", text, n, err, want)
		}
	}
}

// TestWrongSizes shows the right form for each text that is no size, or would be read as another
// one.
func TestWrongSizes(t *testing.T) {
	for text, want := range map[string]string{
		"1,5GB":               "write 1.5GB",
		"0,500GB":             "write 0.500GB",
		"1,00":                "write 1.00",
		"1000,000":            "as in 64MB",
		"1000,000 kB":         "as in 64MB",
		"10gigs":              "as in 64MB",
		"":                    "as in 64MB",
		"-1":                  "as in 64MB",
		"much":                "as in 64MB",
		"1.000.000":           "as in 64MB",
		"1,0,0":               "as in 64MB",
		"1.000,5MB":           "as in 64MB",
		"9223372036854775807": "as in 64MB",
		"\ufeff10MB":          "as in 64MB",
		"1.5":                 "is a unit missing",
		"1.000":               "is a unit missing",
		"0.5B":                "is a unit missing",
		"0.0001kB":            "is a unit missing",
	} {
		if n, err := ParseSize(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %d, %v; want an error with %q", text, n, err, want)
		}
	}
}

func TestFormatSize(t *testing.T) {
	for n, want := range map[int64]string{0: "0B", 1e9: "1.0GB", 256 << 20: "256MiB"} {
		text := FormatSize(n)
		if back, err := ParseSize(text); text != want || back != n || err != nil {
			t.Errorf("%d: %s, read as %d, %v; want %s", n, text, back, err, want)
		}
	}
}

// FuzzParseSize compares with the function by which all nodes read quotas.
func FuzzParseSize(f *testing.F) {
	for _, text := range []string{"10", "1,000MB", "1.5GiB", "1,5GB", "9EB", "٣MB"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		n, err := ParseSize(text)
		if applied, storeErr := store.ParseSize([]byte(text)); err == nil && (storeErr != nil || applied != n) {
			t.Errorf("%q: %d here, %d, %v in the store", text, n, applied, storeErr)
		}
	})
}
