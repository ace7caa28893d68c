//go:build !linux

package fsenv

// DropCache does nothing on these systems.
func DropCache(FS, string) {}

// CacheEnd does nothing on these systems.
func CacheEnd(FS, string, int64) {}
