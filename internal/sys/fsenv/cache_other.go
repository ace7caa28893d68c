//go:build !linux

package fsenv

// DropCache does nothing on these systems.
func DropCache(FS, string) {}
