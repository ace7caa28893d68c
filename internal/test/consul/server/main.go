// Server is the service that consul.sh registers with Consul and with Doozer. Its health is the number in a
// file, as a check script reports it: 0 passes, 1 warns, and 2 fails. It answers health checks by HTTP and by
// gRPC, and is also a gRPC probe:
//
//	server ADDRESS STATE-FILE [CERTIFICATE KEY]
//	server probe ADDRESS
package main

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
)

const grpcCheckPath = "/grpc.health.v1.Health/Check"

// The frames of gRPC's health check. Each has a flag, a length of four bytes, and a message.
var (
	grpcRequest    = []byte{0, 0, 0, 0, 0}
	grpcServing    = []byte{0, 0, 0, 0, 2, 8, 1}
	grpcNotServing = []byte{0, 0, 0, 0, 2, 8, 2}
)

func main() {
	var err error
	switch args := os.Args[1:]; {
	case len(args) == 2 && args[0] == "probe":
		err = probe(args[1])
	case len(args) == 2:
		err = newServer(args[0], args[1]).ListenAndServe()
	case len(args) == 4:
		err = newServer(args[0], args[1]).ListenAndServeTLS(args[2], args[3])
	default:
		log.Fatal("usage: server ADDRESS STATE-FILE [CERTIFICATE KEY], or server probe ADDRESS")
	}
	if err != nil {
		log.Fatal(err)
	}
}

// newServer returns a server for health checks. With TLS, a check also needs a token.
func newServer(addr, stateFile string) *http.Server {
	state := func() string {
		text, _ := os.ReadFile(stateFile) // a missing file is no valid state, so the check fails
		return strings.TrimSpace(string(text))
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, r *http.Request) {
		switch state := state(); {
		case r.TLS != nil && r.Header.Get("Authorization") != "Bearer token":
			w.WriteHeader(http.StatusUnauthorized)
		case state == "1":
			w.WriteHeader(http.StatusTooManyRequests)
		case state != "0":
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	mux.HandleFunc("POST "+grpcCheckPath, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
		answer := grpcNotServing
		if state() == "0" {
			answer = grpcServing
		}
		_, _ = w.Write(answer) // the client reports a lost answer
	})

	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Server{Addr: addr, Handler: mux, Protocols: &protocols}
}

// probe returns an error unless a gRPC server is serving. It stands in for grpc_health_probe.
func probe(addr string) error {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	client := http.Client{Transport: &http.Transport{Protocols: &protocols}}
	resp, err := client.Post("http://"+addr+grpcCheckPath, "application/grpc", bytes.NewReader(grpcRequest))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err == nil && !bytes.Equal(answer, grpcServing) {
		return fmt.Errorf("%s is not serving: it answers %x", addr, answer)
	}
	return err
}
