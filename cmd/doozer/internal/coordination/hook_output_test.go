package coordination

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestQuoteOutput(t *testing.T) {
	for output, want := range map[string]string{
		" \n\n":                                "",
		"line 3:\tbad\r\n\n  test failed\n":    "line 3: bad; test failed",
		"a\xffb":                               "a?b",
		strings.Repeat("x", 800):               strings.Repeat("x", 800),
		strings.Repeat("€", 1000) + "\nends\n": "..." + strings.Repeat("€", 263) + "; ends",
	} {
		assert.Equal(t, want, quoteOutput(output))
	}
	assert.T(t, !strings.Contains(quoteOutput("no route to postgres://app:hunter2@db"), "hunter2"))
}
