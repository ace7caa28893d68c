package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// A gateway starts, serves and exits without a log, by itself and as the child of a node.
func TestGatewayNeedsNoLog(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"doozer-etcd -a " + startNode(t) + " -l", "doozerd -l 127.0.0.1:0 -w false -etcd"} {
		for _, fault := range []string{"closed", "blocked"} {
			t.Run(strings.Fields(line)[0]+" "+fault, func(t *testing.T) {
				t.Parallel()
				reader, log, err := os.Pipe()
				assert.Equal(t, nil, err)
				defer reader.Close()
				defer log.Close()
				for err == nil {
					_ = log.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
					_, err = log.Write(make([]byte, 4096))
				}
				if fault == "closed" {
					reader.Close()
				}

				addr, err := testcluster.FreeAddr()
				assert.Equal(t, nil, err)
				cmd := exec.Command("env", append(strings.Fields(line), addr)...)
				cmd.Env, cmd.Stderr = installAsChild(t), log
				p, err := testcluster.Start(line, cmd)
				assert.Equal(t, nil, err)
				defer p.Kill()
				c := dialClient(t, addr)
				poll.UntilNil(t, "it serves", func() error {
					_, err := c.Put(patientContext(t), "/a", "1")
					return err
				})
				c.Close()
				p.Stop()
				assert.T(t, cmd.ProcessState.Success(), cmd.ProcessState)
			})
		}
	}
}
