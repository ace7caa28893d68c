package main

import (
	"bytes"
	"context"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// A bad line loses a share of the packets, and delays each by up to some time more.
const (
	badLineLoss   = 0.002
	badLineJitter = 2 * time.Millisecond
)

// wan connects the sites of a topology. Each site is a network namespace whose only way out is a
// TUN device (wan_linux.go). This process reads the packets from these devices, and delivers them
// half a round trip later. So TCP behaves as on a long line, and no packet can leave the sites.
type wan struct {
	*topology
	cut     []atomic.Bool // the site neither sends nor receives
	badLine atomic.Bool
	fault   atomic.Pointer[linkFault] // nil: none

	devices

	// These belong to the goroutine that carries the packets, until close has returned.
	links [][]packet              // by sender and receiver; each link keeps its packets in order
	late  *hdrhistogram.Histogram // by how many microseconds packets have missed their time
	lost  int                     // packets that the bad line has dropped
}

// linkFault decides what happens to a packet between two sites.
type linkFault func(from, to, bytes int) (delay time.Duration, isLost bool)

type packet struct {
	due  time.Time
	data []byte
}

// linkPackets limits the packets on the way over one link. Further ones are lost, as in a router.
const linkPackets = 10_000

// newWAN returns a wan without devices.
func newWAN(t *topology) *wan {
	return &wan{
		topology: t,
		cut:      make([]atomic.Bool, t.sites()),
		links:    make([][]packet, t.sites()*t.sites()),
		late:     hdrhistogram.New(1, time.Hour.Microseconds(), 2),
	}
}

// dial connects from a site.
func (w *wan) dial(ctx context.Context, site int, addr string) (c net.Conn, err error) {
	err = w.inside(site, func() error {
		c, err = new(net.Dialer).DialContext(ctx, "tcp4", addr)
		return err
	})
	return c, err
}

// accept puts an IP packet from a site on its link, or drops it.
func (w *wan) accept(from int, data []byte, now time.Time) {
	const headerSize = 20 // of IPv4; the header ends with the address of the receiver
	if len(data) < headerSize || data[0]>>4 != 4 {
		return
	}
	to := int(data[headerSize-1]) - 1
	if to < 0 || to >= w.sites() || w.cut[from].Load() {
		return
	}

	due := now.Add(w.roundTrip(from, to) / 2)
	if w.badLine.Load() {
		if rand.Float64() < badLineLoss {
			w.lost++
			return
		}
		due = due.Add(rand.N(badLineJitter))
	}
	if fault := w.fault.Load(); fault != nil {
		delay, isLost := (*fault)(from, to, len(data))
		if isLost {
			return
		}
		due = due.Add(delay)
	}
	if link := &w.links[from*w.sites()+to]; len(*link) < linkPackets {
		*link = append(*link, packet{due, bytes.Clone(data)})
	}
}

// deliverDue delivers the packets whose time has come. It returns when the next one is due, which
// is a tenth of a second from now at the latest.
func (w *wan) deliverDue(now time.Time, deliver func(to int, data []byte)) (next time.Time) {
	next = now.Add(100 * time.Millisecond)
	for i, link := range w.links {
		for ; len(link) > 0 && !link[0].due.After(now); link = link[1:] {
			_ = w.late.RecordValue(now.Sub(link[0].due).Microseconds()) // no packet is an hour late
			if to := i % w.sites(); !w.cut[to].Load() {
				deliver(to, link[0].data)
			}
		}
		if w.links[i] = link; len(link) > 0 && link[0].due.Before(next) {
			next = link[0].due
		}
	}
	return next
}
