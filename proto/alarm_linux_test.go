package proto

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"golang.org/x/sys/unix"
)

// TestAlarm sets an alarm while the poller sleeps, from within the alarm, and again before it
// fires. After Close it does not fire.
func TestAlarm(t *testing.T) {
	p, err := NewPoller(idle)
	assert.Equal(t, nil, err)
	rang := make(chan time.Time, 100)
	left := 3
	assert.Equal(t, nil, p.Ring(func() {
		rang <- time.Now()
		if left--; left > 0 {
			p.Alarm(time.Millisecond)
		}
	}))

	ended := make(chan struct{})
	go func() {
		p.Run()
		close(ended)
	}()

	p.Alarm(time.Hour)
	begun := time.Now()
	p.Alarm(20 * time.Millisecond)
	assert.T(t, (<-rang).Sub(begun) >= 20*time.Millisecond)
	<-rang
	<-rang
	p.Alarm(0) // at once, not never
	<-rang
	p.Close()
	<-ended
	p.Alarm(0)
	assert.Equal(t, 0, len(rang))
}

// during is a handler that calls a function once.
type during struct{ do func() }

func (d *during) Input() (again bool, err error) {
	d.do()
	d.do = func() {}
	return false, nil
}

// While the poller serves many connections, the alarm fires before it is done with all of them.
func TestAlarmAmongMany(t *testing.T) {
	p, err := NewPoller(idle)
	assert.Equal(t, nil, err)
	rang := false
	assert.Equal(t, nil, p.Ring(func() { rang = true }))
	late := make(chan bool, 1)
	for i := range serveBetween + 1 {
		h := &during{func() {}}
		switch i {
		case 0:
			h.do = func() {
				p.Alarm(0)
				for n := 0; n < 1; { // a signal may interrupt it
					n, _ = unix.Poll([]unix.PollFd{{Fd: int32(p.alarm.fd), Events: unix.POLLIN}}, -1)
				}
			}
		case serveBetween:
			h.do = func() { late <- !rang }
		}
		a, b := tcpPair(t)
		defer b.Close()
		c := NewConn(a, ConnConfig{})
		defer c.Close()
		assert.Equal(t, nil, p.Add(c, h))
	}
	go p.Run()
	defer p.Close()
	assert.T(t, !<-late)
}

// If the alarm is set again at the moment when it fires, the pending event is lost. The next alarm
// still wakes the poller.
func TestAlarmSetAnewAsItEnds(t *testing.T) {
	p, err := NewPoller(idle)
	assert.Equal(t, nil, err)
	rang := make(chan struct{}, 1)
	assert.Equal(t, nil, p.Ring(func() {
		select {
		case rang <- struct{}{}:
		default:
		}
	}))

	go p.Run()
	defer p.Close()
	for i := range 3000 {
		p.Alarm(time.Duration(i%100) * time.Microsecond)
		for begun := time.Now(); time.Since(begun) < time.Duration(i%100)*time.Microsecond; {
		}
		p.Alarm(time.Hour)
		select {
		case <-rang:
		default:
		}
		p.Alarm(50 * time.Microsecond)
		select {
		case <-rang:
		case <-time.After(time.Minute):
			t.Fatal("it does not ring any more", i)
		}
	}
}
