package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"strconv"

	"github.com/ha/doozer/client"
)

// save writes a value with the token of l.
type save func(ctx context.Context, l *client.Leadership, value []byte) error

func (d *database) handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /storage", d.write(d.toStorage))
	mux.Handle("POST /doozer", d.write(d.toDoozer))
	return mux
}

// toStorage writes to a system other than Doozer. It sends the token, and the storage checks it.
func (d *database) toStorage(ctx context.Context, l *client.Leadership, value []byte) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPut, d.storage, bytes.NewReader(value))
	if err != nil {
		return err
	}

	r.Header.Set("Fencing-Token", strconv.FormatInt(l.Token(), 10))
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()

	if answer.StatusCode != http.StatusOK {
		why, _ := io.ReadAll(answer.Body) // a part of the text is enough for the message
		return fmt.Errorf("storage: %s", bytes.TrimSpace(why))
	}
	return nil
}

// toDoozer writes to Doozer, if this server is still the master at the revision of the write.
func (d *database) toDoozer(ctx context.Context, l *client.Leadership, value []byte) error {
	_, err := d.client.Commit(ctx, l.Check(new(client.Txn).Set("/db/note", client.Clobber, value)))
	return err
}

// write serves writes if this server is the master. Otherwise it redirects the client.
func (d *database) write(save save) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		l := d.leadership.Load()
		if l == nil || l.Err() != nil {
			d.redirect(w, r)
			return
		}
		value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}

		// This server was the master a moment ago, but the process can pause between any two
		// instructions. The parameter "late" simulates such a pause.
		if r.URL.Query().Has("late") {
			log.Printf("a write with token %d will be late", l.Token())
			<-l.Done()
		}
		if err := save(r.Context(), l, value); err != nil {
			http.Error(w, "not written: "+err.Error(), http.StatusConflict)
			return
		}
		fmt.Fprintf(w, "written by %s, with token %d\n", d.addr, l.Token())
	})
}

// redirect sends the client to the master with the same request.
func (d *database) redirect(w http.ResponseWriter, r *http.Request) {
	leader, err := d.election.Leader(r.Context())
	switch {
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case leader.Token == 0 || string(leader.Value) == d.addr:
		http.Error(w, "there is no master right now", http.StatusServiceUnavailable)
	default:
		http.Redirect(w, r, "http://"+string(leader.Value)+r.URL.String(), http.StatusTemporaryRedirect)
	}
}
