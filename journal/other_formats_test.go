package journal

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestOtherFormatsAreNotCalledDamaged(t *testing.T) {
	var snapshot, archive bytes.Buffer
	assert.Equal(t, nil, WriteSnapshot(&snapshot, &Head{Rev: 1}, filesOf()))
	assert.Equal(t, nil, tar.NewWriter(&archive).WriteHeader(&tar.Header{Name: "backup/"}))
	gzipped := func(content []byte) string {
		var b strings.Builder
		w := gzip.NewWriter(&b)
		_, err := w.Write(content)
		assert.Equal(t, nil, errors.Join(err, w.Close()))
		return b.String()
	}

	for content, want := range map[string]string{
		gzipped(snapshot.Bytes()): "gzip -dc",
		gzipped(archive.Bytes()):  "tar -xf",
		archive.String():          "tar -xf",
		`{"path":"/a"}`:           "doozer import",
		"\ufeff[\n{":              "doozer import",
		strings.Repeat("\x00", 16) + "\xed\xda\x0c\xed": "doozer-etcd import -snapshot",
		"{" + snapshot.String()[1:]:                     "damaged",
	} {
		_, err := NewSnapshotReader(strings.NewReader(content), "night")
		assert.T(t, errors.Is(err, ErrNotJournal) && strings.Contains(err.Error(), want), want, err)
		assert.Equal(t, want == "damaged", strings.Contains(err.Error(), "damaged"), err)
	}
}
