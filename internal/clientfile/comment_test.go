package clientfile

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestCommentNamesNoNode(t *testing.T) {
	f, err := Parse("file", "nodes = db1 # was db2\nsecret = a #b\ntls = false\n")
	assert.Equal(t, nil, err)
	assert.Equal(t, []string{"db1:8046"}, f.Nodes)
	assert.Equal(t, "a #b", f.Secret)
}
