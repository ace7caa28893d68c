// Grpcclient calls the gRPC servers that are registered in /services/api, in turn.
package main

import (
	"context"
	"fmt"
	"log"
	"os/signal"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/ha/doozer/client"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	c, err := client.OpenEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	api, err := c.Discover(ctx, "api")
	if err != nil {
		log.Fatal(err)
	}
	defer api.Close()

	servers := manual.NewBuilderWithScheme("doozer")
	servers.InitialState(stateOf(api.Active()))
	conn, err := grpc.NewClient("doozer:///api", grpc.WithResolvers(servers),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}]}`),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	go func() {
		for range api.Updates(ctx) {
			servers.UpdateState(stateOf(api.Active()))
		}
	}()

	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		var server peer.Peer
		call, cancel := context.WithTimeout(ctx, time.Second)
		if _, err := health.NewHealthClient(conn).Check(call, nil, grpc.Peer(&server)); err == nil { // your call
			fmt.Println("answer from", server.Addr)
		} else if ctx.Err() == nil {
			log.Print(err)
		}
		cancel()
	}
}

func stateOf(instances []client.Instance) (state resolver.State) {
	for _, in := range instances {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: in.Address})
	}
	return state
}
