package client

import (
	"cmp"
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
	cfg = cfg.Revealed()
	cfg.Secret, cfg.OldSecret = redact.Secret(cfg.Secret), redact.Secret(cfg.OldSecret)
	cfg.Boot = redact.Address(cfg.Boot)
	return redactedConfig(cfg)
}

// loadedSecrets has the values of a Config's fields that came from the environment or a client file, and
// contain a secret.
type loadedSecrets struct{ secret, oldSecret, boot string }

// Revealed returns cfg with the secrets that WithEnv, FromEnv or WithFile have loaded in the fields Secret,
// OldSecret and Boot. Those functions keep them elsewhere, because fmt prints the fields of a Config that is
// an unexported field itself. A client needs no such call: it uses a loaded value if the field is empty.
func (cfg Config) Revealed() Config {
	if cfg.loaded == nil {
		return cfg
	}
	loaded := cfg.loaded()
	if cfg.Secret == "" {
		cfg.Secret, cfg.OldSecret = loaded.secret, cmp.Or(cfg.OldSecret, loaded.oldSecret)
	}
	cfg.Boot, cfg.loaded = cmp.Or(cfg.Boot, loaded.boot), nil
	return cfg
}

// hideLoaded undoes Revealed for the secrets that the program has not put into the fields of given.
func (cfg Config) hideLoaded(given Config) Config {
	var loaded loadedSecrets
	if cfg.Secret != given.Secret {
		loaded.secret, cfg.Secret = cfg.Secret, ""
	}
	if cfg.OldSecret != given.OldSecret {
		loaded.oldSecret, cfg.OldSecret = cfg.OldSecret, ""
	}
	if cfg.Boot != given.Boot && cfg.Boot != redact.Address(cfg.Boot) {
		loaded.boot, cfg.Boot = cfg.Boot, ""
	}
	cfg.loaded = func() loadedSecrets { return loaded }
	return cfg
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
