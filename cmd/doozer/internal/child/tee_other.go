//go:build !unix

package child

import "io"

// Tee returns to itself here, and seen gets nothing: a pipe would end the processes that a command leaves running.
func (r *Runner) Tee(to, seen io.Writer) (output io.Writer, finish func()) { return to, func() {} }
