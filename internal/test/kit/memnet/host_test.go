package memnet

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

// pair is a connection between processes of two hosts. The server still listens.
type pair struct {
	Network
	near, far          *Host
	client, server     *Process
	toServer, toClient net.Conn
}

const serverAddr = "10.0.0.2:7"

func withPair(t *testing.T, test func(t *testing.T, p *pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := new(pair)
		p.near, p.far = p.AddHost("10.0.0.1"), p.AddHost("10.0.0.2")
		p.client, p.server = p.near.Start(), p.far.Start()
		l, err := p.server.Listen(serverAddr)
		assert.Equal(t, nil, err)
		p.toServer, err = p.client.Dial(t.Context(), serverAddr)
		assert.Equal(t, nil, err)
		p.toClient, err = l.Accept()
		assert.Equal(t, nil, err)
		test(t, p)
	})
}

// dial returns the error of an attempt of one second to reach the server.
func (p *pair) dial() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_, err := p.client.Dial(ctx, serverAddr)
	return err
}

func send(t *testing.T, c net.Conn, text string) {
	t.Helper()
	_, err := io.WriteString(c, text)
	assert.Equal(t, nil, err)
}

// expect checks what arrives within a second, and the error after it.
func expect(t *testing.T, c net.Conn, text string, end error) {
	t.Helper()
	assert.Equal(t, nil, c.SetReadDeadline(time.Now().Add(time.Second)))
	got, err := io.ReadAll(c)
	if string(got) != text || !errors.Is(err, end) {
		t.Fatalf("read %q, and then %v; want %q, and then %v", got, err, text, end)
	}
}

func TestCutHoldsOneDirection(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.Cut(p.near, p.far)
		send(t, p.toServer, "there")
		send(t, p.toClient, "back")
		expect(t, p.toServer, "back", os.ErrDeadlineExceeded)
		assert.Equal(t, nil, p.toServer.Close())
		expect(t, p.toClient, "", os.ErrDeadlineExceeded)
		assert.T(t, errors.Is(p.dial(), context.DeadlineExceeded))

		time.AfterFunc(time.Millisecond, p.Reconnect)
		assert.Equal(t, nil, p.dial())
		expect(t, p.toClient, "there", nil)
	})
}

func TestPauseHoldsBothDirections(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.server.SetPaused(true)
		send(t, p.toServer, "there")
		send(t, p.toClient, "back")
		expect(t, p.toServer, "", os.ErrDeadlineExceeded)
		assert.Equal(t, nil, p.dial())

		began := time.Now()
		time.AfterFunc(time.Minute, func() { p.server.SetPaused(false) })
		_, err := p.toClient.Read(make([]byte, 5))
		assert.Equal(t, nil, err)
		assert.Equal(t, time.Minute, time.Since(began))
		expect(t, p.toServer, "back", os.ErrDeadlineExceeded)
	})
}

func TestKillClosesEverything(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		send(t, p.toClient, "sent")
		p.server.SetPaused(true)
		send(t, p.toClient, "in the pause")
		p.server.Kill()
		expect(t, p.toServer, "sent", nil)
		assert.T(t, errors.Is(p.dial(), syscall.ECONNREFUSED))

		_, err := p.server.Listen(serverAddr)
		assert.Equal(t, errKilled, err)
		_, err = p.far.Start().Listen(serverAddr)
		assert.Equal(t, nil, err)
	})
}

func TestPowerCutIsSilent(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.far.PowerOff()
		send(t, p.toServer, "there")
		expect(t, p.toServer, "", os.ErrDeadlineExceeded)
		assert.T(t, errors.Is(p.dial(), context.DeadlineExceeded))

		p.far.PowerOn()
		assert.T(t, errors.Is(p.dial(), syscall.ECONNREFUSED))
		expect(t, p.toServer, "", os.ErrDeadlineExceeded)
		time.Sleep(keepalive)
		expect(t, p.toServer, "", syscall.ECONNRESET)
	})
}

func TestClockAndDelayOfHost(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.far.SetClock(time.Hour)
		assert.Equal(t, time.Hour, p.server.WallTime().Sub(p.client.WallTime()))

		p.far.SetDelay(1500 * time.Millisecond)
		send(t, p.toClient, "late")
		expect(t, p.toServer, "", os.ErrDeadlineExceeded)
		expect(t, p.toServer, "late", os.ErrDeadlineExceeded)
	})
}
