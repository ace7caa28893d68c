//go:build !(linux || darwin || freebsd || dragonfly || aix)

package fsenv

import "errors"

// Space returns an error. No journal is written on these systems.
func (OS) Space(string) (size, free int64, err error) { return 0, 0, errors.ErrUnsupported }

// IsMounted returns errors.ErrUnsupported.
func (OS) IsMounted(string) (bool, error) { return false, errors.ErrUnsupported }
