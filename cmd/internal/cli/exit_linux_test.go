package cli

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/text/redact"
)

// Only the stream that systemd names gets priorities.
func TestJournalPriorities(t *testing.T) {
	for _, want := range [][]string{{"", "<4>", "<3>", "", "<4>", "<3>", "<3>"}, make([]string, 7)} {
		out, err := os.CreateTemp(t.TempDir(), "")
		assert.Equal(t, nil, err)
		defer out.Close()
		if isJournal := want[1] != ""; isJournal {
			var st syscall.Stat_t
			assert.Equal(t, nil, syscall.Stat(out.Name(), &st))
			t.Setenv("JOURNAL_STREAM", fmt.Sprintf("%d:%d", st.Dev, st.Ino))
		}

		for _, format := range []string{"text", "json"} {
			log := redact.NewLog(out, format, slog.LevelInfo).With("program", "doozerd").WithGroup("g")
			for _, level := range []slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError} {
				log.Log(t.Context(), level, "two\nlines")
			}
		}
		Report(out, "doozerd", errors.New("it failed"))

		text, err := os.ReadFile(out.Name())
		assert.Equal(t, nil, err)
		var got []string
		for _, line := range regexp.MustCompile(`(<\d>)?.*doozerd.*\n`).FindAllStringSubmatch(string(text), -1) {
			got = append(got, line[1])
		}
		assert.Equal(t, want, got)
	}
}
