package coordination

import (
	"flag"
	"net"
	"testing"

	"github.com/bmizerany/assert"
)

func TestLastBytes(t *testing.T) {
	l := lastBytes{limit: 4}
	for _, text := range []string{"ab", "cd", "", "e", "fghijk"} {
		n, err := l.Write([]byte(text))
		assert.Equal(t, nil, err)
		assert.Equal(t, len(text), n)
	}
	assert.Equal(t, "hijk", string(l.bytes))
}

func TestReasonNamesTheCheckThatHangs(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer silent.Close()

	var health healthFlags
	fs, addr := new(flag.FlagSet), silent.Addr().String()
	health.addFlags(fs, "", "")
	assert.Equal(t, nil, fs.Parse([]string{"-check-timeout=20ms", "-check-http=http://" + addr, "-check-tcp=" + addr}))
	assert.Equal(t, nil, health.chooseCheck(nil))
	assert.Equal(t, "check 1 of 2 (-check-http): no result within 20ms", health.check.Run(t.Context()).Error())
	assert.T(t, health.check.Timeout.Milliseconds() > 2*20, "the round would end before the timeout of its last check")
}
