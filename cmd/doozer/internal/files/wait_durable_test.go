package files

import (
	"errors"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
)

// The error has the status of "too late", and is one line.
func TestLostError(t *testing.T) {
	err := lostError(7)
	assert.T(t, errors.Is(err, client.ErrTooLate))
	assert.Equal(t, 4, subcmd.ExitStatus(err))
	assert.Equal(t, "too late: revision 7 was lost in a recovery or restore", err.Error())
}
