package client

import (
	"fmt"
	"log/slog"
	"strings"

	"github.com/ha/doozer/internal/text/redact"
)

// These types have the fields of Config and URI without their methods, so printing does not recurse.
type (
	redactedConfig Config
	redactedURI    URI
)

// Format implements [fmt.Formatter]. It prints the fields, with "…" in place of each secret.
func (cfg Config) Format(f fmt.State, verb rune) {
	cfg.Secret, cfg.OldSecret = redact.Secret(cfg.Secret), redact.Secret(cfg.OldSecret)
	cfg.Boot = redact.Address(cfg.Boot)
	formatRedacted(f, verb, redactedConfig(cfg))
}

// LogValue implements [slog.LogValuer]. The value is the text of the verb %+v, which has no secret.
func (cfg Config) LogValue() slog.Value { return slog.StringValue(fmt.Sprintf("%+v", cfg)) }

// Format implements [fmt.Formatter]. It prints the fields, with "…" in place of the secret.
// Encoders such as encoding/json keep the secret, so that a stored URI still works.
func (u URI) Format(f fmt.State, verb rune) { formatRedacted(f, verb, u.redacted()) }

// LogValue implements [slog.LogValuer]. The value has "…" in place of the secret.
func (u URI) LogValue() slog.Value { return slog.AnyValue(u.redacted()) }

func (u URI) redacted() redactedURI {
	u.Secret = redact.Secret(u.Secret)
	return redactedURI(u)
}

// formatRedacted prints a redacted value. The verb %#v shows the name of the exported type.
func formatRedacted(f fmt.State, verb rune, value any) {
	text := fmt.Sprintf(fmt.FormatString(f, verb), value)
	if rest, ok := strings.CutPrefix(text, "client.redacted"); ok {
		text = "client." + rest
	}
	fmt.Fprint(f, text)
}
