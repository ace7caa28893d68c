//go:build !unix

package main

import (
	"os"
)

// keepOwner does nothing here: files have no owner.
func keepOwner(*os.File, os.FileInfo) {}
