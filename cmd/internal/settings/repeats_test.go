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
	for line, isRefused := range map[string]bool{
		"-check -dns-user a --dns-user=b -dns-user c": true,
		"-dns-user a -dns-user a":                     false,
		"-fill 1 -fill 2":                             false,
		"-fill -dns-user=a -dns-user=b":               false,
	} {
		assert.Equal(t, isRefused, CheckRepeatsInArgs(fs, strings.Fields(line)) != nil, line)
	}
	assert.Equal(t, 0, fs.NFlag())
}
