package conn

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/proto"
)

func TestSharedCasesOfResending(t *testing.T) {
	var table struct {
		Cases []struct {
			Name, Result string
			Ends         []struct {
				End  string
				Open int
			}
		}
	}
	text, err := os.ReadFile("../../testdata/resend.json")
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, json.Unmarshal(text, &table))
	assert.NotEqual(t, 0, len(table.Cases))
	overQuota := errs.New(Refusal{Code: proto.Response_OTHER, Reason: proto.ReasonOverQuota, Detail: proto.DetailOverQuota})
	ends := map[string]error{
		"written": nil, "recorded": errs.RevMismatch, "refused": overQuota, "stale": errs.StaleStamp,
		"unknown": errs.OutcomeUnknown, "lost": lostError(os.ErrClosed),
	}

	for _, c := range table.Cases {
		o, result := outcome{}, "resend"
		for _, e := range c.Ends {
			assert.T(t, result == "resend" || result == "wait", c.Name, "has ended early:", result)
			r := Reply{Err: ends[e.End], sent: true, recorded: e.End == "recorded"}
			switch isResult := o.noteReply(&r, true, e.Open); {
			case isResult && r.nextStep(false) == retryWithNewStamp:
				result = "new id"
			case isResult:
				result = e.End
			case o.staysUnknown(e.Open):
				result = "unknown"
			case o.stopped:
				result = "wait"
			}
		}
		assert.Equal(t, c.Result, result, c.Name)
	}
}
