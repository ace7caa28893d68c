package journal

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/memdisk"
)

func TestID(t *testing.T) {
	dir := t.TempDir()
	_, err := ReadID(dir)
	assert.T(t, errors.Is(err, ErrNoID), err)
	id, err := CreateID(dir, 0o600)
	assert.Equal(t, nil, err)
	again, err := CreateID(dir, 0o600)
	assert.Equal(t, nil, err)
	assert.Equal(t, id, again)
	read, err := ReadID(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, id, read)
	other, err := CreateID(t.TempDir(), 0o600)
	assert.Equal(t, nil, err)
	assert.NotEqual(t, id, other)
}

func TestDamagedID(t *testing.T) {
	dir := t.TempDir()
	assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, idName), []byte("ABC"), 0o600))
	_, err := CreateID(dir, 0o600)
	assert.NotEqual(t, nil, err) // a new id would hide that the old one is lost
	assert.T(t, !errors.Is(err, ErrNoID), err)
}

// Two programs begin with an empty folder at the same time. One creates the id, and keeps the
// folder.
func TestIDOfOtherProcess(t *testing.T) {
	dir := t.TempDir()
	lock, err := Disk{}.lockDir(dir)
	assert.Equal(t, nil, err)
	defer lock.Unlock()

	_, err = CreateID(dir, 0)
	assert.T(t, errors.Is(err, ErrLocked), err)
	got := make(chan string)
	go func() {
		id, err := CreateID(dir, 0)
		if err != nil {
			t.Error(err)
		}
		got <- id
	}()
	const id = "6EJ2XHF7WMRS5UPT"
	assert.Equal(t, nil, Disk{}.writeID(dir, id, 0o600))
	assert.Equal(t, id, <-got)
}

// A node can read a new id at once. No power cut after that gives the journal another one.
func TestIDSurvivesOnceItIsVisible(t *testing.T) {
	for seed := range uint64(20) {
		disk := memdisk.New(seed)
		node, seen := Disk{disk.Start()}, ""
		disk.Intercept(func(c memdisk.Call) error {
			if c.Op == memdisk.Sync {
				if seen, _ = node.ReadID(machineDir); seen != "" {
					disk.CutPower()
				}
			}
			return nil
		})
		_, err := Disk{disk.Start()}.CreateID(machineDir, 0)
		assert.Tf(t, errors.Is(err, memdisk.ErrKilled), "got %v, want a power cut before the last sync", err)

		disk.Intercept(nil)
		id, err := Disk{disk.Start()}.CreateID(machineDir, 0)
		assert.Equal(t, nil, err)
		assert.Equal(t, seen, id)
	}
}
