//go:build !linux

package journald

import "io"

// isJournal returns false, because only Linux has systemd.
func isJournal(io.Writer) bool { return false }
