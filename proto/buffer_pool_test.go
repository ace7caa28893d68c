package proto

import (
	"io"
	"math/rand/v2"
	"sync"
	"testing"
)

func TestConnectionsThatShareBuffersKeepTheirOwnBytes(t *testing.T) {
	cfg := ConnConfig{Bulk: &ReadBufferBudget{Most: 1 << 30}}
	var conns sync.WaitGroup
	for seed := range uint64(6) {
		pair := tcpPair
		if seed%2 == 0 {
			pair = tlsPair
		}
		a, echo := pair(t)
		go io.Copy(echo, echo)
		c := NewConn(a, cfg)
		defer c.Close()
		conns.Go(func() {
			rnd := rand.New(rand.NewPCG(seed, 0))
			for range 20 {
				msgs, _ := frames(rnd, 3, 1<<(10+rnd.IntN(10)))
				for _, m := range msgs {
					if err := c.Queue(m); err != nil {
						t.Error(err)
					}
					c.Flush()
				}
				expectFrames(t, c, msgs)
			}
		})
	}
	conns.Wait()
}
