package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/ha/doozer/internal/sys/fsync"
)

// The echo shows what the machine allows: a server that sends back what it receives. With a file,
// it first appends that, and waits until it is on disk.

// echoCommand makes this program an echo. Its argument is the path of the file, or "".
const echoCommand = "echo"

// received is what an echo has received from a client at once.
type received struct {
	from net.Conn
	data []byte
}

// runEcho serves on a free port, which it prints.
func runEcho(path string) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}

	toSave := make(chan received, 1024)
	if path != "" {
		f, err := os.Create(path)
		if err != nil {
			return err
		}
		go func() { exitWith(saveAll(f, toSave)) }()
	}

	fmt.Println(l.Addr())
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		go serveEcho(c, path != "", toSave)
	}
}

func serveEcho(c net.Conn, save bool, toSave chan<- received) {
	defer c.Close()
	buf := make([]byte, 64<<10)
	for {
		n, err := c.Read(buf)
		if err != nil {
			return
		}
		if save {
			toSave <- received{c, bytes.Clone(buf[:n])}
		} else if _, err := c.Write(buf[:n]); err != nil {
			return
		}
	}
}

// saveAll syncs once for all that has arrived meanwhile, and sends it back.
func saveAll(f *os.File, toSave <-chan received) error {
	var disk fsync.Syncer
	defer disk.Close()
	for first := range toSave {
		batch, all := []received{first}, first.data
		for len(toSave) > 0 {
			next := <-toSave
			batch, all = append(batch, next), append(all, next.data...)
		}
		if _, err := f.Write(all); err != nil {
			return err
		}
		if err := disk.SyncShort(f); err != nil {
			return err
		}
		for _, r := range batch {
			_, _ = r.from.Write(r.data) // the client notices an error
		}
	}
	return nil
}

// startEcho starts an echo without a file.
func startEcho(ctx context.Context, s *system) error {
	s.name, s.echoes = "echo", true
	return errors.Join(s.startSelf(echoCommand, ""), s.awaitServers(ctx))
}

// startBareLoop starts the least that a durable write takes: three echoes, which each save the
// write. It ends with the second answer. There is no agreement, no tree and no order.
func startBareLoop(ctx context.Context, s *system) (err error) {
	s.name, s.onlyWrites = "bare loop", true
	s.dial = func(ctx context.Context, _ string) (libraryClient, error) { return dialAll(ctx, s.addrs) }
	for i := range 3 {
		err = errors.Join(err, s.startSelf(echoCommand, filepath.Join(s.dir, fmt.Sprint("echo", i))))
	}
	return errors.Join(err, s.awaitServers(ctx))
}

// bareClient sends each write to all echoes. These answer the writes of a connection in order.
type bareClient struct {
	libraryClient // nil: it neither reads nor watches

	mu    sync.Mutex
	conns []net.Conn
	open  []chan *bareWrite // for each connection, the writes without an answer
}

type bareWrite struct {
	answers atomic.Int32
	done    chan struct{} // closed by the second answer
}

func dialAll(ctx context.Context, addrs []string) (*bareClient, error) {
	c := new(bareClient)
	for _, addr := range addrs {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		open := make(chan *bareWrite, files)
		c.conns, c.open = append(c.conns, conn), append(c.open, open)
		go func() {
			for buf := make([]byte, len(fileValue(0))); ; {
				if _, err := io.ReadFull(conn, buf); err != nil {
					return
				}
				if w := <-open; w.answers.Add(1) == 2 {
					close(w.done)
				}
			}
		}()
	}
	return c, nil
}

func (c *bareClient) set(ctx context.Context, _ string, value []byte) error {
	w := &bareWrite{done: make(chan struct{})}
	c.mu.Lock()
	for i, conn := range c.conns {
		c.open[i] <- w
		if _, err := conn.Write(value); err != nil {
			c.mu.Unlock()
			return err
		}
	}

	c.mu.Unlock()
	select {
	case <-w.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *bareClient) Close() (err error) {
	for _, conn := range c.conns {
		err = errors.Join(err, conn.Close())
	}
	return err
}
