package ctl

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// Rotation is the entry in which a node reports an unfinished rotation of secrets or CAs: a
// proto.Rotation, as JSON.
const Rotation = "rotation"

// RotationSuffix is appended to Backups/<name> to name the file with that backup's BackupRotation. The
// file exists only while the backup has two secrets, or several CAs during a rotation.
const RotationSuffix = ".rotation"

// BackupRotation identifies the secret and the CAs that a running backup uses.
type BackupRotation struct {
	// Secret is a checksum of the secret. It is UserSecret for a user's secret, and "short" for a secret
	// that is too short to publish a checksum of it.
	Secret string
	CAs    string // a checksum of the CA certificates
}

// UserSecret is the value of BackupRotation.Secret if the backup logs in as a user. A rotation does not
// change the secrets of users.
const UserSecret = "user"

// minSummedSecret is the length of a generated secret, and the minimum for a secret to get a checksum.
// All users can read a BackupRotation, so it has no hash of a shorter secret, and only 16 bits of any
// other secret's hash.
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
