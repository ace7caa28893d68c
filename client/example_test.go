package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/peer"
)

// A program writes a file, reads it, and changes it only if no other client has.
func Example() {
	c, stop := start("local") // instead of client.Dial(ctx, "127.0.0.1:8046")
	defer stop()
	ctx := context.Background()

	_, err := c.Set(ctx, "/message", client.Missing, []byte("hello"))
	check(err)
	value, rev, err := c.Get(ctx, "/message")
	check(err)
	fmt.Printf("%s\n", value)

	_, err = c.Set(ctx, "/message", rev, []byte("good morning"))
	fmt.Println("first change:", err)
	_, err = c.Set(ctx, "/message", rev, []byte("good night"))
	fmt.Println("second change refused:", errors.Is(err, client.ErrRevMismatch))
	// Output:
	// hello
	// first change: <nil>
	// second change refused: true
}

// Several programs count together. Each one reads the file again if another program was faster.
func ExampleClient_Set() {
	c, stop := start("local")
	defer stop()
	ctx := context.Background()
	increment := func() error {
		for {
			value, rev, err := c.Get(ctx, "/count") // a missing file has the revision client.Missing
			if err != nil {
				return err
			}
			n, _ := strconv.Atoi(string(value))
			_, err = c.Set(ctx, "/count", rev, []byte(strconv.Itoa(n+1)))
			if !errors.Is(err, client.ErrRevMismatch) {
				return err
			}
		}
	}
	var programs sync.WaitGroup
	for range 10 {
		programs.Go(func() { check(increment()) })
	}
	programs.Wait()

	value, _, err := c.Get(ctx, "/count")
	fmt.Println(string(value), err)
	// Output: 10 <nil>
}

// A transaction moves a file, but only if it has not changed since it was read.
func ExampleClient_Commit() {
	c, stop := start("local")
	defer stop()
	ctx := context.Background()
	rev, err := c.Set(ctx, "/jobs/new/7", client.Missing, []byte("resize images"))
	check(err)

	_, err = c.Commit(ctx, new(client.Txn).
		Del("/jobs/new/7", rev).
		Set("/jobs/done/7", client.Missing, []byte("resize images")))
	check(err)
	for f, err := range c.Walk(ctx, "/jobs/**") {
		check(err)
		fmt.Printf("%s: %s\n", f.Path, f.Value)
	}
	// Output: /jobs/done/7: resize images
}

// A program reads the files of a directory, and then follows every change since that revision.
func ExampleClient_Watch() {
	c, stop := start("local")
	defer stop()
	ctx := context.Background()
	_, err := c.Set(ctx, "/config/a", client.Missing, []byte("1"))
	check(err)

	rev, err := c.Rev(ctx)
	check(err)
	for f, err := range c.Walk(ctx, "/config/**", client.At(rev)) {
		check(err)
		fmt.Printf("%s is %s\n", f.Path, f.Value)
	}
	_, err = c.Set(ctx, "/config/a", rev, []byte("2"))
	check(err)
	check(c.Del(ctx, "/config/a", client.Clobber))

	w, err := c.Watch(ctx, "/config/**", rev+1)
	check(err)
	defer w.Close()
	for ev, err := range w.All() {
		check(err)
		if ev.Del {
			fmt.Println(ev.Path, "was deleted")
			break
		}
		fmt.Printf("%s changed to %s\n", ev.Path, ev.Value)
	}
	// Output:
	// /config/a is 1
	// /config/a changed to 2
	// /config/a was deleted
}

// start runs a cluster of one node in this process, and returns a client of it. stop ends both.
func start(cluster string) (c *client.Client, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ready, ended := make(chan peer.Started, 1), make(chan error, 1)
	go func() {
		ended <- peer.Run(ctx, peer.Config{
			Addr: "127.0.0.1:0", Cluster: cluster, Log: slog.New(slog.DiscardHandler),
			Ready: func(s peer.Started) { ready <- s },
		})
	}()
	cfg := client.Config{Patient: true, SessionLease: time.Minute} // the machine may stall for seconds
	c, err := cfg.Dial(ctx, (<-ready).Addr)
	check(err)
	return c, func() { c.Close(); cancel(); <-ended }
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// A program finds out whether its write happened after the connection was lost.
func ExampleClient_Settle() {
	c, stop := start("local")
	defer stop()
	ctx := context.Background()

	value := []byte("deploy by alice at 12:00") // no other client writes this value
	rev, err := c.Set(ctx, "/deploy", client.Missing, value)
	if errors.Is(err, client.ErrOutcomeUnknown) {
		rev, err = c.Settle(ctx, "/deploy", client.Missing, value)
	}
	if errors.Is(err, client.ErrRevMismatch) {
		fmt.Println("another program deploys")
		return
	}
	check(err)
	again, err := c.Settle(ctx, "/deploy", client.Missing, value)
	fmt.Println(again == rev, err)
	// Output: true <nil>
}

// The program starts with the files of its last run if the cluster is down.
func ExampleClient_WithCopy() {
	ctx := context.Background()
	c, err := client.OpenEnv()
	check(err)
	defer c.Close()
	m, err := c.WithCopy(client.SavedCopy{File: "/var/lib/shop/config.json"}).Mirror(ctx, "/config/**")
	check(err)
	defer m.Close()

	for view, err := range m.Views(ctx) {
		check(err)
		if confirmed, old := view.Saved(); old {
			fmt.Println("these files are from", confirmed)
		}
		port, _ := view.Get("/config/port")
		fmt.Println(string(port.Value))
	}
}

// A program keeps a copy of /config, and prints every change.
func ExampleClient_Mirror() {
	c, stop := start("local")
	defer stop()
	ctx := context.Background()
	_, err := c.Set(ctx, "/config/a", client.Missing, []byte("1"))
	check(err)

	m, err := c.Mirror(ctx, "/config/**")
	check(err)
	defer m.Close()
	f, ok := m.Get("/config/a")
	fmt.Println("now:", string(f.Value), ok)

	for ch, err := range m.Changes(ctx) {
		check(err)
		for _, ev := range ch.Events {
			fmt.Printf("%s %q deleted: %v, more: %v\n", ev.Path, ev.Value, ev.Del, ev.More)
		}
		if _, ok := ch.View.Get("/config/b"); ok {
			break
		}
		_, err := c.Commit(ctx, new(client.Txn).
			Set("/config/b", client.Missing, []byte("2")).
			Del("/config/a", f.Rev))
		check(err)
	}
	// Output:
	// now: 1 true
	// /config/a "1" deleted: false, more: false
	// /config/a "" deleted: true, more: true
	// /config/b "2" deleted: false, more: false
}

// Load reads files into a struct.
func ExampleLoad() {
	c, stop := start("local")
	defer stop()
	ctx := context.Background()
	for path, value := range map[string]string{
		"/app/db/host": "db.example", "/app/timeout": "1.5s\n", "/app/limits/eu": "10", "/app/limits/us": "20",
	} {
		_, err := c.Set(ctx, path, client.Missing, []byte(value))
		check(err)
	}

	type config struct {
		Timeout time.Duration `doozer:",required"`
		DB      struct {
			Host string
			Port int `doozer:"tcp-port"`
		}
		Limits map[string]int
	}
	def := config{}
	def.DB.Port = 5432
	cfg, err := client.Load(ctx, c, "/app", def)
	check(err)
	fmt.Printf("%+v\n", cfg.Value)
	// Output: {Timeout:1.5s DB:{Host:db.example Port:5432} Limits:map[eu:10 us:20]}
}

// A program keeps its last good configuration while a file has a mistake.
func ExampleFollow() {
	c, stop := start("local")
	defer stop()
	ctx := context.Background()
	inputs := []string{"8080", "eighty", "80"}
	next := func() (rev int64) {
		if len(inputs) > 0 {
			var err error
			rev, err = c.Set(ctx, "/app/port", client.Clobber, []byte(inputs[0]))
			check(err)
			inputs = inputs[1:]
		}
		return rev
	}
	next()

	type config struct{ Port int }
	for cfg, err := range client.Follow(ctx, c, "/app", config{}) {
		if bad, ok := errors.AsType[*client.DecodeError](err); ok {
			fmt.Printf("%s: %v; still using %d\n", bad.Path, bad.Err, cfg.Value.Port)
		} else {
			check(err)
			fmt.Println("port", cfg.Value.Port)
		}
		if next() == 0 {
			break
		}
	}
	// Output:
	// port 8080
	// /app/port: "eighty" is not a valid int: invalid syntax; still using 8080
	// port 80
}

// A file exists as long as the session.
func ExampleSession() {
	c, stop := start("local")
	defer stop()
	ctx := context.Background()
	s, err := c.NewSession(ctx)
	check(err)
	rev, err := s.Set(ctx, "/online/alice", client.Missing, nil)
	check(err)

	check(s.Close(ctx)) // or the program dies
	ev, err := c.Wait(ctx, "/online/alice", rev+1)
	fmt.Println(ev.Path, "deleted:", ev.Del, err)
	fmt.Println(s.Err())
	// Output:
	// /online/alice deleted: true <nil>
	// session closed
}

// A program writes a file only while it holds a lock.
func ExampleSession_Lock() {
	c, stop := start("local")
	defer stop()
	ctx := context.Background()
	s, err := c.NewSession(ctx)
	check(err)
	defer s.Close(ctx)

	l, err := s.Lock(ctx, "/locks/jobs")
	check(err)
	_, err = s.TryLock(ctx, "/locks/jobs")
	fmt.Println(err)
	_, err = c.Commit(ctx, l.Check(new(client.Txn).Set("/jobs/done", client.Missing, []byte("1"))))
	fmt.Println("held:", err)
	check(l.Unlock(ctx))

	next, err := s.Lock(ctx, "/locks/jobs")
	check(err)
	fmt.Println("a higher token:", next.Token() > l.Token())
	_, err = c.Commit(ctx, l.Check(new(client.Txn).Set("/jobs/done", client.Clobber, []byte("2"))))
	fmt.Println("late:", errors.Is(err, client.ErrRevMismatch))
	// Output:
	// lock /locks/jobs: another session has the lock
	// held: <nil>
	// a higher token: true
	// late: true
}

// disk is a resource outside of the store. It refuses tokens lower than the highest that it has
// seen.
type disk struct{ highest int64 }

func (d *disk) write(token int64, what string) error {
	if token < d.highest {
		return fmt.Errorf("%s: fenced off", what)
	}
	d.highest = token
	return nil
}

// The token fences off a program that does not know yet that it has lost its lock.
func ExampleLock_Token() {
	c, stop := start("local")
	defer stop()
	ctx := context.Background()
	d := new(disk)
	a, err := c.NewSession(ctx)
	check(err)
	b, err := c.NewSession(ctx)
	check(err)
	defer b.Close(ctx)

	first, err := a.Lock(ctx, "/locks/disk")
	check(err)
	fmt.Println(d.write(first.Token(), "first"))
	check(a.Close(ctx)) // as if the session was lost while the program was stopped
	second, err := b.Lock(ctx, "/locks/disk")
	check(err)
	fmt.Println(d.write(second.Token(), "second"))
	fmt.Println(d.write(first.Token(), "first, late"))
	// Output:
	// <nil>
	// <nil>
	// first, late: fenced off
}

// A program becomes the leader, and others find out its address.
func ExampleElection() {
	c, stop := start("local")
	defer stop()
	ctx := context.Background()
	e := c.Election("/leader/db")
	s, err := c.NewSession(ctx)
	check(err)
	defer s.Close(ctx)

	office, err := e.Campaign(ctx, s, []byte("10.0.0.1:3306"))
	check(err)
	for leader, err := range e.Observe(ctx) {
		check(err)
		if leader.Token == 0 {
			fmt.Println("no leader")
			break
		}
		fmt.Println(string(leader.Value), leader.Token == office.Token())
		check(office.Resign(ctx))
	}
	// Output:
	// 10.0.0.1:3306 true
	// no leader
}

// A program takes part in an election as long as it runs, and works while it is the leader.
func ExampleElection_Run() {
	c, stop := start("local")
	defer stop()
	failed := errors.New("the work failed")
	terms := 0
	err := c.Election("/leader/db").Run(context.Background(), []byte("10.0.0.1:3306"),
		func(ctx context.Context, l *client.Leadership) error {
			if terms++; terms == 2 {
				return failed // ends Run
			}
			// An administrator ends the leadership, and does not wait for the leader to stop.
			check(c.Del(client.WithHolder(ctx, client.HolderStopped), l.Path(), client.Clobber))
			<-ctx.Done()
			fmt.Println("lost:", errors.Is(context.Cause(ctx), client.ErrLockLost))
			return ctx.Err()
		})
	fmt.Println(err)
	// Output:
	// lost: true
	// election /leader/db: the work failed
}

// Workers wait until everything is prepared.
func ExampleBarrier() {
	c, stop := start("local")
	defer stop()
	ctx := context.Background()
	s, err := c.NewSession(ctx)
	check(err)
	defer s.Close(ctx)
	b := c.Barrier("/barrier/prepared")
	release, err := b.Hold(ctx, s)
	check(err)

	done := make(chan error)
	go func() { done <- b.Wait(ctx) }()
	fmt.Println("preparing")
	check(release(ctx))
	fmt.Println("go:", <-done)
	// Output:
	// preparing
	// go: <nil>
}

// Servers register, and a client follows the list of them.
func ExampleClient_Register() {
	c, stop := start("local")
	defer stop()
	ctx := context.Background()
	a, err := c.Register(ctx, "/services/web", "a", []byte("10.0.0.1:80"))
	check(err)
	b, err := c.Register(ctx, "/services/web", "b", []byte("10.0.0.2:80"))
	check(err)
	defer b.Close(ctx)

	for all, err := range c.Services(ctx, "/services/web") {
		check(err)
		var addrs []string
		for _, s := range all {
			addrs = append(addrs, string(s.Value))
		}
		fmt.Println(strings.Join(addrs, " "))
		if len(all) == 1 {
			break
		}
		check(a.Close(ctx)) // or the program dies
	}
	// Output:
	// 10.0.0.1:80 10.0.0.2:80
	// 10.0.0.2:80
}

// A server is in the list only while it answers requests.
func ExampleClient_RegisterChecked() {
	c, stop := start("local")
	defer stop()
	ctx := context.Background()
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})) // answers 200
	defer server.Close()
	run, err := client.CheckHTTP(server.URL + "/health")
	check(err)
	r, err := c.RegisterChecked(ctx, "/services/web", "a", []byte("10.0.0.1:80"), client.HealthCheck{
		Run:      run,
		Interval: 50 * time.Millisecond,
	})
	check(err)
	defer r.Close(ctx)

	for all, err := range c.Services(ctx, "/services/web") {
		check(err)
		if len(all) > 0 {
			fmt.Println(all[0].ID, string(all[0].Value))
			break
		}
	}
	// Output: a 10.0.0.1:80
}

// A client finds a cluster by its name.
func ExampleConfig_Dial_nameService() {
	names, stop := start("names")
	defer stop()
	shop, stopShop := start("shop")
	defer stopShop()
	ctx := context.Background()
	_, err := names.Set(ctx, "/ctl/ns/shop/1", client.Missing, []byte(shop.Addr()))
	check(err)

	c, err := client.Config{Boot: names.Addr()}.Dial(ctx, "doozer:?cn=shop")
	check(err)
	defer c.Close()
	name, _, err := c.Get(ctx, "/ctl/name")
	fmt.Println(string(name), err)
	_, err = client.Config{Boot: names.Addr()}.Dial(ctx, "doozer:?cn=none")
	fmt.Println(err)
	// Output:
	// shop <nil>
	// looking up cluster "none": the name service knows of no such cluster
}
