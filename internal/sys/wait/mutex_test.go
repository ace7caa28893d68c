package wait

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestMutexLetsVirtualTimePass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Mutex
		var holders sync.WaitGroup
		begun := time.Now()
		for range 3 {
			holders.Go(func() {
				m.Lock()
				defer m.Unlock()
				time.Sleep(time.Second)
			})
		}
		holders.Wait()
		if took := time.Since(begun); took != 3*time.Second {
			t.Errorf("three holders of a second each took %v; want 3s", took)
		}
	})
}
