package clientfile

import (
	"encoding/json"
	"fmt"

	"github.com/ha/doozer/internal/text/redact"
)

// redactedFile has the fields of File without its methods, so printing does not recurse.
type redactedFile File

// Format implements fmt.Formatter, and hides the secrets. Programs reach a File through
// client.Config.ClientFile.
func (f File) Format(s fmt.State, verb rune) {
	fmt.Fprintf(s, fmt.FormatString(s, verb), f.redacted())
}

// MarshalJSON implements json.Marshaler, and hides the secrets from logs in JSON.
func (f File) MarshalJSON() ([]byte, error) { return json.Marshal(f.redacted()) }

func (f File) redacted() redactedFile {
	f.Secret, f.OldSecret, f.text = redact.Secret(f.Secret), redact.Secret(f.OldSecret), ""
	return redactedFile(f)
}
