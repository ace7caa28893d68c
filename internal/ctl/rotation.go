package ctl

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// Rotation is the entry in which a node reports an unfinished rotation: a proto.Rotation, as JSON.
const Rotation = "rotation"

// RotationSuffix follows the path of a backup's report in the file with its BackupRotation. The file
// exists only while the backup has two secrets, or several CAs during a rotation.
const RotationSuffix = ".rotation"

// BackupRotation identifies the secret and the CAs that a running backup uses.
type BackupRotation struct {
	Secret string // a checksum, or UserSecret
	CAs    string // a checksum
}

// UserSecret stands for the secret of a user, which no rotation changes.
const UserSecret = "user"

// minSummedSecret is the length of a generated secret. All users can read the report, so it says
// nothing about a shorter one, and has only 16 bits of a longer one's hash.
const minSummedSecret = 26

// NewBackupRotation returns the report for a secret, and CAs as PEM.
func NewBackupRotation(secret string, cas []string) BackupRotation {
	sum := func(text string, bytes int) string { return fmt.Sprintf("%.*x", bytes, sha256.Sum256([]byte(text))) }
	r := BackupRotation{Secret: "short", CAs: sum(strings.Join(slices.Sorted(slices.Values(cas)), ""), 8)}
	if strings.Contains(secret, ":") {
		r.Secret = UserSecret
	} else if len(secret) >= minSummedSecret {
		r.Secret = sum(secret, 2)
	}
	return r
}

// String returns the content of the file.
func (r BackupRotation) String() string { return "secret=" + r.Secret + " cas=" + r.CAs }

// ParseBackupRotation is the inverse of String. It leaves the fields empty that a text lacks.
func ParseBackupRotation(text string) (r BackupRotation) {
	_, _ = fmt.Sscanf(text, "secret=%s cas=%s", &r.Secret, &r.CAs)
	return r
}
