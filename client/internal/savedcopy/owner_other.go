//go:build !unix

package savedcopy

import "io/fs"

// othersCanWrite cannot tell on this system: the permissions of the directory have to protect the file.
func othersCanWrite(fs.FileInfo) bool { return false }
