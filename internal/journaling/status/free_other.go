//go:build !(linux || darwin || freebsd || dragonfly || aix)

package status

// freeBytes returns 0, for unknown. No journal is written on these systems.
func freeBytes(string) int64 { return 0 }
