package client

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/internal/sys/socket"
)

// link is a connection that is being made, without TLS and the handshake.
//
// Its round trip is the distance of the node. The node's kernel answers, so a busy node
// does not look far away, and a link that is not used costs the node almost nothing.
type link struct {
	addr   string
	begun  time.Time
	cancel context.CancelFunc
	done   chan struct{} // closed when the fields below are set

	nc   net.Conn
	err  error
	took time.Duration
}

// beginLink begins to connect to addr. At the end it notifies ended, which may be nil.
func (d *dialer) beginLink(ctx context.Context, addr string, ended chan<- struct{}) *link {
	l := &link{addr: addr, begun: time.Now(), done: make(chan struct{})}
	ctx, l.cancel = withAnswerTimeout(ctx, addr, answerTimeout) // a net.Dialer divides it among the addresses of a name
	go func() {
		if l.nc, l.err = d.cfg.DialContext(ctx, "tcp", addr); l.err != nil {
			l.err = orCause(ctx, l.err)
		}
		l.took = distanceOf(l.nc, addr, time.Since(l.begun))
		close(l.done)
		notify(ended)
	}()
	return l
}

// distanceOf returns the kernel's least round trip of a new connection to addr, which no load on
// either machine changes. It returns the time that dialing took if the system does not tell, or if
// the connection leads to another port, as that of a proxy.
func distanceOf(nc net.Conn, addr string, took time.Duration) time.Duration {
	tcp, _ := nc.(*net.TCPConn)
	if tcp == nil {
		return took
	}
	var s socket.Conn
	s.Init(tcp)
	remote, ok := tcp.RemoteAddr().(*net.TCPAddr)
	if !ok || !s.OK() || !strings.HasSuffix(addr, ":"+strconv.Itoa(remote.Port)) {
		return took
	}
	return min(took, cmp.Or(s.RoundTrip(), took))
}

// await waits for the end of the link. The end of ctx cancels it.
func (l *link) await(ctx context.Context) (net.Conn, error) {
	defer l.cancel()
	defer context.AfterFunc(ctx, l.cancel)()
	<-l.done
	return l.nc, l.err
}

// asProbe returns what the link says about the distance so far.
func (l *link) asProbe() probe {
	select {
	case <-l.done:
		if l.err != nil {
			return probe{state: probeFailed}
		}
		return probe{state: probeAnswered, took: l.took}
	default:
		return probe{state: probeOpen, took: time.Since(l.begun)}
	}
}

// survey finds a near node among addrs by the rule of nextSurveyStep. It returns its index, or -1
// if none has answered within dialStagger, and the links that it has begun, by address. The caller
// uses or drops each of them.
func (d *dialer) survey(ctx context.Context, addrs []string) (winner int, links map[string]*link) {
	links = make(map[string]*link)
	ended := make(chan struct{}, 1)
	headStart := min(d.slack(), dialStagger)
	if headStart > 0 {
		// When many clients move, a probe is often noticed late. Its round trip tells if it was far.
		links[addrs[0]] = d.beginLink(ctx, addrs[0], ended)
		select {
		case <-ended: // also with ctx
		case <-time.After(headStart):
		}
	}
	tooLong := time.After(dialStagger)
	for {
		probes := make([]probe, len(links))
		for i := range probes {
			probes[i] = links[addrs[i]].asProbe()
		}
		step := nextSurveyStep(probes, len(addrs), nearMargin)
		switch {
		case step.won:
			return step.winner, links
		case step.begin > 0:
			for _, addr := range addrs[len(links):][:step.begin] {
				links[addr] = d.beginLink(ctx, addr, ended)
			}
			continue
		case !step.waits:
			return -1, links
		}

		paused := tooLong
		if step.pause > 0 {
			paused = time.After(step.pause)
		}
		select {
		case <-ended:
		case <-paused:
			if step.pause == 0 {
				return -1, links
			}
		case <-ctx.Done():
			return -1, links
		}
	}
}

// dropLinks closes links that are not used.
func (d *dialer) dropLinks(links map[string]*link) {
	for _, l := range links {
		l.cancel()
		d.stragglers.Go(func() {
			if <-l.done; l.err == nil {
				l.nc.Close()
			}
		})
	}
}

// putNearFirst moves a near node to the front of the race's addresses.
//
// The kernel also answers for a process that hangs. So the survey leaves out the nodes that have
// failed lately, and the node in use, for which the client seeks a substitute. Given addresses may
// be other names of these nodes, so they count only if none from the cluster is left.
func (r *race) putNearFirst(ctx context.Context) {
	nodes := r.dialer.nodes
	addrs := slices.DeleteFunc(nodes.withoutFailed(r.addrs), r.dialer.isInUse)
	if slices.ContainsFunc(addrs, nodes.isFound) {
		addrs = slices.DeleteFunc(addrs, func(addr string) bool { return !nodes.isFound(addr) })
	}
	if len(addrs) < 2 || r.dialer.budget.isSpent(time.Now()) {
		return
	}
	var winner int
	if winner, r.links = r.dialer.survey(ctx, addrs); winner >= 0 {
		at := slices.Index(r.addrs, addrs[winner])
		r.addrs = slices.Concat(r.addrs[at:at+1], r.addrs[:at], r.addrs[at+1:])
	}
}

// takeLink returns the survey's link to addr, or a new one.
func (r *race) takeLink(ctx context.Context, addr string) *link {
	if l, ok := r.links[addr]; ok {
		delete(r.links, addr)
		return l
	}
	return r.dialer.beginLink(ctx, addr, nil)
}
