package ctl

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestBackupRotationRevealsLittle(t *testing.T) {
	r := NewBackupRotation(strings.Repeat("a", 26), []string{"x", "y"})
	assert.Equal(t, r, ParseBackupRotation(r.String()))
	assert.Equal(t, 4, len(r.Secret))
	assert.Equal(t, NewBackupRotation("weak", nil), NewBackupRotation("other", nil))
}
