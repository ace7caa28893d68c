package handshake

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

func TestLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var buf bytes.Buffer
		log := LimitedLog{To: slog.New(slog.NewTextHandler(&buf, nil))}
		for n := range 3 * LogLines {
			log.Warn("noise", "n", n)
		}
		assert.Equal(t, LogLines, strings.Count(buf.String(), "noise"))
		time.Sleep(LogWindow)
		log.Warn("later")
		assert.T(t, strings.Contains(buf.String(), "and_lines_left_out=40"), buf.String())
	})
}

// TestRepeats has two programs that cause the same warning once a second.
func TestRepeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var buf bytes.Buffer
		log := LimitedLog{To: slog.New(slog.NewTextHandler(&buf, nil))}
		for n := range 3 * int(logRepeat/time.Second) {
			for _, host := range []string{"10.0.0.1", "10.0.0.2"} {
				log.Warn("refused", "from", &net.TCPAddr{IP: net.ParseIP(host), Port: 1 + n},
					"err", fmt.Errorf("to %s:%d: bad certificate", host, 1+n))
				log.Info("goes on", "from", host)
			}
			time.Sleep(time.Second)
		}
		for _, host := range []string{"10.0.0.1", "10.0.0.2"} {
			assert.Equal(t, 3, strings.Count(buf.String(), "msg=refused from="+host), buf.String())
		}
		assert.T(t, strings.Count(buf.String(), "goes on") > 100)
		assert.T(t, strings.Contains(buf.String(), "and_lines_left_out=20"), buf.String())
	})
}

func TestLimitedLogCountsTheLastBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var buf strings.Builder
		log := LimitedLog{To: slog.New(slog.NewTextHandler(&buf, nil))}
		go log.Run(t.Context())
		for range 5 {
			log.Warn("refused")
		}
		time.Sleep(logRepeat)
		synctest.Wait()
		assert.T(t, strings.Contains(buf.String(), "and_lines_left_out=4"), buf.String())
	})
}
