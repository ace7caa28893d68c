// Greeter prints /web/greeting after each change in /web. If the cluster is down, it starts with
// the copy that its last run has saved.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/ha/doozer/client"
)

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	c, err := client.OpenFile("web.client")
	if err != nil {
		return err
	}
	defer c.Close()
	m, err := c.WithCopy(client.SavedCopy{File: "web.copy"}).Mirror(ctx, "/web/**")
	if err != nil {
		return err
	}
	for view, err := range m.Views(ctx) {
		if err != nil {
			return err
		}
		greeting, _ := view.Get("/web/greeting")
		fmt.Println(string(greeting.Value))
	}
	return nil
}
