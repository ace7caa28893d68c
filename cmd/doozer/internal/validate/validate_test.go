package validate

import (
	"errors"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
)

func TestLongPathNamesTheLimit(t *testing.T) {
	for _, path := range []string{"/" + strings.Repeat("a", 4096), strings.Repeat("/a", 129)} {
		err := Path(path, false)
		assert.T(t, errors.Is(err, client.ErrBadPath) && strings.Contains(err.Error(), "4096 bytes and 128 names"), err)
	}
	assert.Equal(t, nil, Path(strings.Repeat("/a", 128), false))
}
