package status

import (
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

func TestSummarySaysWhenDataWasLost(t *testing.T) {
	now := time.Date(2026, 12, 24, 8, 0, 0, 0, time.UTC)
	saved, clause := now.Add(-5*time.Hour), "the data is from 2026-12-24T03:00:00Z"
	for _, c := range []struct {
		last proto.Recovered
		want string
	}{
		{proto.Recovered{Time: now, Complete: true, RestoredRev: 7, RestoredTime: saved}, clause},
		{proto.Recovered{Time: now, RestoredRev: 7}, ""}, // Time is that of the restore
		{proto.Recovered{Time: saved}, clause},
		{proto.Recovered{Time: saved, LostAt: new(proto.RecoverSource)}, clause},
		{proto.Recovered{Time: saved, Complete: true}, ""},
		{proto.Recovered{Complete: true, EarlierLoss: saved}, "an earlier recovery, 5h ago, may have lost writes"},
	} {
		c.last.At = now
		line := Summary(&proto.RecoveryStatus{Last: &c.last}, now)[1]
		_, got, _ := strings.Cut(line, "; ")
		assert.Equal(t, c.want, got, line)
	}
}
