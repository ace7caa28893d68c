// Command healing has the Go services of TestProgramsHeal. startHealingDrivers describes its calls.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ha/doozer/client"
)

type service struct {
	db      *client.Client
	dir     string
	mirror  *client.Mirror
	servers *client.Discovery
	leader  atomic.Value // a string
}

var (
	services    sync.Map   // by directory and id
	environment sync.Mutex // held while the environment is that of one service
)

func connect(query url.Values) (*client.Client, error) {
	if !query.Has("env") {
		return client.Config{Secret: query.Get("secret"), TLS: client.Files{CA: query.Get("ca")}}.Open(query.Get("addr"))
	}
	environment.Lock()
	defer environment.Unlock()
	os.Clearenv()
	for _, pair := range query["env"] {
		name, value, _ := strings.Cut(pair, "=")
		if err := os.Setenv(name, value); err != nil {
			return nil, err
		}
	}
	return client.OpenEnv()
}

func open(ctx context.Context, query url.Values) (s *service, err error) {
	s = &service{dir: query.Get("dir")}
	if s.db, err = connect(query); err != nil {
		return nil, err
	}
	if s.mirror, err = s.db.Mirror(ctx, s.dir+"*"); err != nil {
		return nil, err
	}
	if s.servers, err = s.db.Discover(ctx, query.Get("service")); err != nil {
		return nil, err
	}
	go func() {
		for leader := range s.db.Election(s.dir + "boss").Observe(context.Background()) {
			s.leader.Store(string(leader.Value))
		}
	}()
	_, err = s.db.Register(ctx, query.Get("service"), query.Get("id"), []byte("127.0.0.1:80"))
	return s, err
}

func (s *service) call(ctx context.Context, name string) string {
	switch name {
	case "problem":
		return describe(nil, s.mirror.Problem())
	case "get":
		value, _, err := s.db.Get(ctx, s.dir+"value")
		return describe(value, err)
	}
	marker := ""
	for _, in := range s.servers.Instances() {
		if in.Name == "marker" {
			marker = in.Host
		}
	}
	f, _ := s.mirror.Get(s.dir + "value")
	return fmt.Sprintf("mirror=%s discovery=%s leader=%v", f.Value, marker, s.leader.Load())
}

func describe(value []byte, err error) string {
	switch {
	case errors.Is(err, client.ErrWrongSecret):
		return "denied: wrong secret: " + err.Error()
	case err != nil:
		return err.Error()
	}
	return string(value)
}

func serve(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	key := query.Get("dir") + query.Get("id")
	if s, isOpen := services.Load(key); isOpen {
		fmt.Fprint(w, s.(*service).call(r.Context(), query.Get("call")))
	} else if s, err := open(r.Context(), query); err != nil {
		fmt.Fprint(w, err)
	} else {
		services.Store(key, s)
	}
}

func main() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("http://" + l.Addr().String())
	log.Fatal(http.Serve(l, http.HandlerFunc(serve)))
}
