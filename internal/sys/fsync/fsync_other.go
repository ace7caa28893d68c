//go:build !linux

// Package fsync syncs files. It does more than the standard library only on Linux.
package fsync

import (
	"os"
	"time"
)

// Syncer syncs files. The zero Syncer is ready.
type Syncer struct{}

// Sync is f.Sync.
func (*Syncer) Sync(f *os.File) error { return f.Sync() }

// WriteShort is f.WriteAt.
func (*Syncer) WriteShort(f *os.File, b []byte, at int64) (int, error) { return f.WriteAt(b, at) }

// SyncShort is f.Sync.
func (*Syncer) SyncShort(f *os.File) error { return f.Sync() }

// SyncShortContent is f.Sync.
func (*Syncer) SyncShortContent(f *os.File) error { return f.Sync() }

// Close does nothing.
func (*Syncer) Close() {}

// ModTime returns when a file or a directory changed last.
func ModTime(path string) (time.Time, error) {
	info, err := os.Stat(path)
	if err != nil {
		return time.Time{}, err
	}
	return info.ModTime(), nil
}
