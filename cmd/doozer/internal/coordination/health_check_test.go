package coordination

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestLastBytes(t *testing.T) {
	l := lastBytes{limit: 4}
	for _, text := range []string{"ab", "cd", "", "e", "fghijk"} {
		n, err := l.Write([]byte(text))
		assert.Equal(t, nil, err)
		assert.Equal(t, len(text), n)
	}
	assert.Equal(t, "hijk", string(l.bytes))
}
