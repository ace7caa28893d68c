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
