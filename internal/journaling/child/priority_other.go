//go:build !linux

package child

func yieldToOthers() {}
