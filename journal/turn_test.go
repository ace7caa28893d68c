package journal

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"testing"

	"github.com/bmizerany/assert"
)

func TestTurn(t *testing.T) {
	dir := t.TempDir()
	first, err := new(Disk).TakeTurn(dir)
	assert.Equal(t, nil, err)
	_, err = new(Disk).TakeTurn(dir)
	assert.T(t, errors.Is(err, ErrOtherTurn), err)
	assert.T(t, !first.IsOver())

	reserved := make(chan func() error)
	go func() {
		release, err := new(Disk).Reserve(t.Context(), dir)
		if err != nil {
			t.Error(err)
		}
		reserved <- release
	}()
	for !first.IsOver() {
	}
	select {
	case <-reserved:
		t.Fatal("the journal was written at that time")
	default:
	}
	assert.Equal(t, nil, first.End())
	release := <-reserved
	_, err = new(Disk).TakeTurn(dir)
	assert.T(t, errors.Is(err, ErrReserved), err)
	_, err = new(Disk).Reserve(t.Context(), dir)
	assert.T(t, errors.Is(err, ErrLocked), err)
	assert.Equal(t, nil, release())
	last, err := new(Disk).TakeTurn(dir)
	assert.Equal(t, nil, err)

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = new(Disk).Reserve(ended, dir)
	assert.T(t, errors.Is(err, context.Canceled), err)
	assert.T(t, !last.IsOver())
	assert.Equal(t, nil, last.End())
}

// A release that does not know turns keeps the journal, too.
func TestTurnNextToOldRelease(t *testing.T) {
	dir := t.TempDir()
	old, err := Disk{}.lockDir(dir)
	assert.Equal(t, nil, err)
	_, err = new(Disk).TakeTurn(dir)
	assert.T(t, errors.Is(err, ErrReserved), err)
	assert.Equal(t, nil, old.Unlock())
	turn, err := new(Disk).TakeTurn(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, turn.End())
	_, err = new(Disk).TakeTurn(dir + "/none")
	assert.T(t, errors.Is(err, fs.ErrNotExist), err)
	if os.Getuid() != 0 {
		assert.Equal(t, nil, os.Remove(dir+"/"+turnName))
		assert.Equal(t, nil, os.Chmod(dir, 0o500))
		defer os.Chmod(dir, 0o700)
		_, err = new(Disk).TakeTurn(dir)
		assert.T(t, errors.Is(err, fs.ErrPermission), err)
	}
}
