package rightstest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/ha/doozer/internal/rights"
)

// Owe blocks all searches through hidden files for the duration rest, or until the test ends. It queues
// the pause that a search would take after working for that long.
func Owe(t *testing.T, who *rights.Login, rest time.Duration) {
	queued := make(chan struct{})
	go who.User().Pace().Rest(watchedContext{t.Context(), sync.OnceFunc(func() { close(queued) })}, 0, rest)
	<-queued // Rest waits for its context only after it has queued the pause.
}

// watchedContext calls onWait whenever a caller is about to wait for its end.
type watchedContext struct {
	context.Context
	onWait func()
}

func (c watchedContext) Done() <-chan struct{} {
	c.onWait()
	return c.Context.Done()
}
