package settings

import (
	"flag"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestRepeatsInArgs(t *testing.T) {
	fs := new(flag.FlagSet)
	fs.Bool("check", false, "")
	fs.String("dns-user", "", "")
	fs.String("fill", "", "")
	for line, warnings := range map[string]int{
		"-check -dns-user a --dns-user=b -dns-user c": 1,
		"-dns-user a -dns-user a":                     0,
		"-fill 1 -fill 2":                             0,
		"-fill -dns-user=a -dns-user=b":               0,
	} {
		assert.Equal(t, warnings, len(RepeatsInArgs(fs, strings.Fields(line))), line)
	}
	assert.Equal(t, 0, fs.NFlag())
}
