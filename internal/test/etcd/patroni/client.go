package patroni

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/ha/doozer/internal/sys/wait"
)

const (
	answerTime = 2 * time.Second        // after which a write counts as failed
	retryPause = 250 * time.Millisecond // after a refused write
	writePause = 20 * time.Millisecond  // between writes, which leaves the processor to the servers
)

// load writes to all servers all the time. Only the primary accepts writes.
type load struct {
	lastID atomic.Int64

	mu     sync.Mutex
	writes []write // that were accepted, in the order of the answers
}

// run writes to one server, one row after the other, until ctx ends.
func (l *load) run(ctx context.Context, s *host) {
	for ctx.Err() == nil {
		if c, err := connect(ctx, s); err == nil {
			for err == nil {
				err = l.insert(ctx, c, s.name)
				wait.Sleep(ctx, writePause)
			}
			closeConn(c)
		}
		wait.Sleep(ctx, retryPause)
	}
}

func connect(ctx context.Context, s *host) (*pgx.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	return pgx.Connect(ctx, s.url())
}

func closeConn(c *pgx.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), answerTime)
	defer cancel()
	_ = c.Close(ctx) // the server may be gone
}

// insert writes a row, and notes it if the server accepts it.
func (l *load) insert(ctx context.Context, c *pgx.Conn, server string) error {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	w := write{id: l.lastID.Add(1), server: server, sent: time.Now()}
	const insert = "insert into writes values ($1) returning left(pg_walfile_name(pg_current_wal_lsn()), 8)"
	if err := c.QueryRow(ctx, insert, w.id).Scan(&w.timeline); err != nil {
		return err
	}
	w.acked = time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writes = append(l.writes, w)
	return nil
}

// accepted returns the writes so far.
func (l *load) accepted() []write {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.writes)
}

// lost returns the accepted writes that the server does not have.
func (l *load) lost(ctx context.Context, s *host) ([]write, error) {
	c, err := connect(ctx, s)
	if err != nil {
		return nil, err
	}
	defer closeConn(c)

	accepted := l.accepted()
	rows, err := c.Query(ctx, "select id from writes")
	if err != nil {
		return nil, err
	}

	ids, err := pgx.CollectRows(rows, pgx.RowTo[int64])
	present := make(map[int64]bool, len(ids))
	for _, id := range ids {
		present[id] = true
	}
	return slices.DeleteFunc(accepted, func(w write) bool { return present[w.id] }), err
}
