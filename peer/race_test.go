//go:build race

package peer

// slowdown is about how many times as long all work takes in this build. A test that needs work of
// some duration divides its size by this.
const slowdown = 8
