//go:build !linux

package webtest

func isolate(tests func() int) int { return tests() }
