package redact

import (
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/ha/doozer/internal/test/kit/require"
)

func TestAddressIsAStringInJSON(t *testing.T) {
	var out strings.Builder
	NewLog(&out, "json", slog.LevelInfo).Info("sent", "to", &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 80})
	require.Contains(t, out.String(), `"to":"10.0.0.1:80"`)
}

func TestKeyIsRenamedOnlyInJSON(t *testing.T) {
	var out strings.Builder
	for want, log := range map[string]*slog.Logger{
		`"msg":"lost","size":3}`:    NewLog(&out, "json", slog.LevelInfo),
		"msg=lost members=3\n":      NewLog(&out, "text", slog.LevelInfo),
		`"msg":"lost","members":3}`: slog.New(slog.NewJSONHandler(&out, nil)),
		" members=3\n":              slog.New(slog.NewTextHandler(&out, nil)),
	} {
		out.Reset()
		log.Warn("lost", RenameInJSON("members", "size", 3))
		require.Contains(t, out.String(), want)
	}
}
