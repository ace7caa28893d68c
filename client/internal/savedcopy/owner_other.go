//go:build !unix

package savedcopy

import "io/fs"

// othersCanWrite cannot tell on this system: the rights of the folder have to protect the file.
func othersCanWrite(fs.FileInfo) bool { return false }
