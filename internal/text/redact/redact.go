// Package redact removes secrets from addresses for messages and logs. If an address has a mistake
// in it, the secret can be anywhere, so only parts that cannot be a secret are shown.
package redact

import (
	"io"
	"log/slog"
	"net"
	"strings"

	"github.com/ha/doozer/internal/sys/journald"
	"github.com/ha/doozer/internal/text/lazy"
)

// hidden replaces everything that is not shown.
const hidden = "…"

var (
	plain = lazy.Regexp(`^[A-Za-z0-9.:/_\[\], \t\r\n-]*`) // matches the characters of hosts and ports
	// port matches host:port where the port is not a number, and so may be a secret.
	port = lazy.Regexp(`^([^:\[\]]*|\[[^\]]*\]):(.*[^0-9 \t\r\n].*)$`)
	file = lazy.Regexp(`^[A-Za-z0-9.:_/\\~ -]*$`)
)

// Secret returns the placeholder for a secret. An empty secret stays empty, to show that none is set.
func Secret(secret string) string {
	if secret == "" {
		return ""
	}
	return hidden
}

// Address returns an address, host:port or doozer:?ca=..., without its secrets.
func Address(text string) string {
	begin, options, ok := strings.Cut(text, "?")
	if !ok || !strings.EqualFold(strings.TrimSpace(begin), "doozer:") {
		return redactHost(text)
	}
	parts := strings.Split(options, "&")
	for i, part := range parts {
		parts[i] = redactOption(part)
	}
	return begin + "?" + strings.Join(parts, "&")
}

// redactHost returns the part of a text that can be a host and a port.
func redactHost(text string) string {
	parts := strings.Split(text, ",")
	for i, part := range parts {
		rest := part[strings.LastIndex(part, "/")+1:] // skip a scheme such as http://
		parts[i] = strings.TrimSuffix(part, rest) + port().ReplaceAllString(rest, "${1}:"+hidden)
	}

	if known := strings.Join(parts, ","); known != text && !strings.Contains(text, "@") {
		return known
	}
	shown := plain().FindString(text)
	switch {
	case shown == text:
		return text
	case strings.Contains(text, "@"): // user:password@host
		return hidden
	}
	return shown + hidden
}

// redactOption returns an option of a doozer: address without its secret. Even the name of an
// unknown option is hidden: it may be the part of a secret after an &.
func redactOption(text string) string {
	name, value, _ := strings.Cut(text, "=")
	switch name {
	case "ca", "cn", "un":
		return name + "=" + redactHost(value)
	case "tlsca", "tlscert", "tlskey":
		if file().MatchString(value) {
			return text
		}
		return name + "=" + hidden
	case "sk":
		return "sk=" + hidden
	}
	return hidden
}

// secretOption matches the option with a secret, also in percent-encoded form.
var secretOption = lazy.Regexp(`(?i)((?:^|[^a-z0-9]|%[0-9a-f]{2})(?:s|%73)(?:k|%6b)(?:=|%3d))[^\s&"'` + "`" +
	`]+`)

// password matches the password in user:password@host.
var password = lazy.Regexp(`:[^\s:@/"']+@`)

// Message removes the secrets from all addresses in a message. Programs use it for the error with
// which they end, since errors of libraries quote their input.
func Message(text string) string {
	return password().ReplaceAllString(secretOption().ReplaceAllString(text, "${1}"+hidden), ":"+hidden+"@")
}

// NewLog returns a log that removes the secrets from addresses: see Attr. It writes JSON if the format
// is "json", and otherwise text.
func NewLog(w io.Writer, format string, level slog.Leveler) *slog.Logger {
	opts := &slog.HandlerOptions{Level: level, ReplaceAttr: Attr}
	return slog.New(journald.NewHandler(w, func(w io.Writer) slog.Handler {
		if format == "json" {
			return slog.NewJSONHandler(w, &slog.HandlerOptions{Level: level, ReplaceAttr: jsonAttr})
		}
		return slog.NewTextHandler(w, opts)
	}))
}

// Attr removes the secrets from the addresses in a log attribute. Use it as
// slog.HandlerOptions.ReplaceAttr.
func Attr(_ []string, a slog.Attr) slog.Attr {
	switch value := a.Value.Any().(type) {
	case renamed:
		return Attr(nil, slog.Any(a.Key, value.value))
	case string:
		return slog.String(a.Key, Message(value))
	case error:
		return slog.String(a.Key, Message(value.Error()))
	case net.Addr: // log it as a string, as other lines do, and not as a JSON object
		return slog.String(a.Key, value.String())
	}
	return a
}
