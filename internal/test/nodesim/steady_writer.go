package nodesim

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
)

// steadyWriter counts in a file, through one node, until a write fails or it is stopped. It writes
// so often that it meets every pause of the cluster.
type steadyWriter struct {
	stop context.CancelFunc
	done chan struct{}

	// These may be read after done.
	acknowledged int           // the last value
	longest      time.Duration // that a write took
	err          error         // of the last write
}

const steadyFile = "/sim/steady"

// startWriter starts the steadyWriter at the node on a host.
func (w *world) startWriter(h *host) error {
	c, err := w.dialNode(w.desk.ctx, h)
	if err != nil {
		return err
	}
	running, stop := context.WithCancel(w.desk.ctx)
	s := &steadyWriter{stop: stop, done: make(chan struct{})}
	w.writer = s
	go func() {
		defer close(s.done)
		defer c.Close()
		for s.err == nil && wait.Sleep(running, time.Millisecond) {
			s.err = s.writeNext(w.desk.ctx, c)
		}
	}()
	return nil
}

func (s *steadyWriter) writeNext(ctx context.Context, c *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	begun := time.Now()
	_, err := c.Set(ctx, steadyFile, client.Clobber, []byte(strconv.Itoa(s.acknowledged+1)))
	if s.longest = max(s.longest, time.Since(begun)); err == nil {
		s.acknowledged++
	}
	return err
}

// end stops the writer, and waits for its last write.
func (s *steadyWriter) end() {
	s.stop()
	<-s.done
}

// expectNoPause ends the writer. Each of its writes has to have succeeded within a time.
func (w *world) expectNoPause(most time.Duration) error {
	s := w.writer
	if s.end(); s.err != nil || s.longest > most {
		return fmt.Errorf("a write took %v, and the last one returned %v; want no error, and at most %v",
			s.longest, s.err, most)
	}
	return nil
}

// expectWritten ends the writer. The cluster has to have all its acknowledged writes, also in the
// fast mode.
func (w *world) expectWritten() error {
	w.writer.end()
	var text []byte
	err := w.administer(func(ctx context.Context, c *client.Client) (err error) {
		text, _, err = c.Get(ctx, steadyFile)
		return err
	})
	if has, _ := strconv.Atoi(string(text)); err == nil && has < w.writer.acknowledged {
		return fmt.Errorf("the cluster has write %d; want %d, which was acknowledged", has, w.writer.acknowledged)
	}
	return err
}
