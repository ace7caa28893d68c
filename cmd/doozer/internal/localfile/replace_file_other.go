//go:build !unix

package localfile

import (
	"os"
)

// keepOwner does nothing here: files have no owner.
func keepOwner(*os.File, os.FileInfo) {}
