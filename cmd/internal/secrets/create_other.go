//go:build !unix

package secrets

import "os"

// giveToSudoUser does nothing on a system without sudo.
func giveToSudoUser(*os.File) error { return nil }
