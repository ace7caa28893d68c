package client

import (
	"fmt"
	"log/slog"
	"strings"

	"github.com/ha/doozer/internal/text/redact"
)

// These types have the fields of Config and URI without their methods, so printing does not recurse.
// Config and URI have no method Format: fmt would prefer it to String or Error of a struct that embeds them.
type (
	redactedConfig Config
	redactedURI    URI
)

// String returns the fields as the verb %+v prints them, with "…" in place of each secret.
func (cfg Config) String() string { return fmt.Sprintf("%+v", cfg.redacted()) }

// GoString is like String, for the verb %#v.
func (cfg Config) GoString() string { return goSyntax(cfg.redacted()) }

// LogValue implements [slog.LogValuer]. The value is the text of String, which has no secret.
func (cfg Config) LogValue() slog.Value { return slog.StringValue(cfg.String()) }

func (cfg Config) redacted() redactedConfig {
	cfg.Secret, cfg.OldSecret = redact.Secret(cfg.Secret), redact.Secret(cfg.OldSecret)
	cfg.Boot = redact.Address(cfg.Boot)
	return redactedConfig(cfg)
}

// String returns the fields as the verb %+v prints them, with "…" in place of the secret. The result
// cannot be dialed. Encoders such as encoding/json keep the secret, so that a stored URI still works.
func (u URI) String() string { return fmt.Sprintf("%+v", u.redacted()) }

// GoString is like String, for the verb %#v.
func (u URI) GoString() string { return goSyntax(u.redacted()) }

// LogValue implements [slog.LogValuer]. The value has "…" in place of the secret.
func (u URI) LogValue() slog.Value { return slog.AnyValue(u.redacted()) }

func (u URI) redacted() redactedURI {
	u.Secret = redact.Secret(u.Secret)
	return redactedURI(u)
}

// goSyntax prints a redactedConfig or redactedURI with %#v, under the name of the exported type.
func goSyntax(value any) string {
	return strings.Replace(fmt.Sprintf("%#v", value), "client.redacted", "client.", 1)
}
