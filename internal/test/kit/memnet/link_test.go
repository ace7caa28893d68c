package memnet

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

// A long write arrives in pieces, at the speed of the link, and leaves the other direction free.
func TestCapacity(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		begun, text := time.Now(), strings.Repeat("0123456789", pieceBytes)
		p.far.SetCapacity(pieceBytes)
		send(t, p.toServer, text)
		send(t, p.toClient, text[:pieceBytes])
		p.toServer.Close()

		got := make([]byte, len(text))
		n, err := p.toClient.Read(got)
		assert.Equal(t, nil, err)
		assert.Equal(t, pieceBytes, n)
		assert.Equal(t, time.Second+delay, time.Since(begun))

		rest, err := io.ReadAll(p.toClient)
		assert.Equal(t, nil, err)
		assert.Equal(t, text[n:], string(rest))
		assert.Equal(t, 10*time.Second+delay, time.Since(begun))
	})
}

// The connections of a host take turns on its link.
func TestCapacityIsShared(t *testing.T) {
	var n Network
	synctest.Test(t, func(t *testing.T) {
		narrow := n.AddHost("10.0.0.1")
		narrow.SetCapacity(pieceBytes)
		begun := time.Now()
		var readers []net.Conn
		for i, pieces := range []int{4, 2} {
			n.mu.Lock()
			writer, reader := newPair(&Process{host: newHost(&n, fmt.Sprint("10.0.1.", i))}, &Process{host: narrow}, "", "")
			n.mu.Unlock()
			send(t, writer, strings.Repeat("x", pieces*pieceBytes))
			readers = append(readers, reader)
		}

		_, err := io.ReadFull(readers[1], make([]byte, 2*pieceBytes))
		assert.Equal(t, nil, err)
		assert.Equal(t, 4*time.Second+delay, time.Since(begun))
		_, err = io.ReadFull(readers[0], make([]byte, 4*pieceBytes))
		assert.Equal(t, nil, err)
		assert.Equal(t, 6*time.Second+delay, time.Since(begun))
	})
}
