// Service serves the greeting of the configuration guide at the address in its argument, and follows
// each change.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"os"

	"github.com/ha/doozer/client"
)

type settings struct{ Greeting string }

// parse returns the settings, or an error if they are invalid.
func parse(_ context.Context, view *client.View) (s settings, err error) {
	file, _ := view.Get("/prod/shop/app.json")
	if json.Unmarshal(file.Value, &s) != nil || s.Greeting == "" {
		return s, errors.New("greeting has to be a string")
	}
	return s, nil
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: service ADDRESS")
	}
	c, err := client.OpenEnv()
	if err != nil {
		log.Fatal(err)
	}
	saving := c.WithCopy(client.SavedCopy{File: "go.copy.json"})
	config, err := client.NewCheckedMirror(context.Background(), saving, "/prod/shop/**", parse)
	if err != nil {
		log.Fatal(err)
	}

	http.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		answer := map[string]string{"greeting": config.Value().Greeting}
		if problem := config.Problem(); problem != nil {
			answer["problem"] = problem.Error()
		}
		if err := json.NewEncoder(w).Encode(answer); err != nil {
			log.Print(err)
		}
	})
	log.Fatal(http.ListenAndServe(os.Args[1], nil))
}
