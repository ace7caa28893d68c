//go:build !race

package testenv

const hasDetector = false
