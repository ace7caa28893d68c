// App is a program whose configuration is in Doozer. It uses each change while it runs.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/ha/doozer/client"
)

// Config has a field for each file below /config/app, such as /config/app/db/host and
// /config/app/timeout.
type Config struct {
	DB struct {
		Host     string `doozer:",required"`
		User     string `doozer:",required"`
		Password string `doozer:",required"`
	}
	Workers int
	Timeout time.Duration
}

func (cfg Config) validate() error {
	if cfg.Workers < 1 {
		return errors.New("workers must be at least 1")
	}
	return nil
}

func main() {
	log.SetFlags(0)
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	// The client logs lost connections and invalid settings to standard error.
	c, err := client.Config{Log: slog.Default()}.OpenEnv()
	if err != nil {
		return err
	}
	defer c.Close()

	check := client.Decode(Config{Workers: 4, Timeout: time.Second}, Config.validate)
	settings, err := client.NewCheckedMirror(ctx, c, "/config/app/**", check)
	if err != nil {
		return err
	}
	defer settings.Close()

	for view, err := range settings.Views(ctx) {
		if err != nil {
			return err
		}
		apply(view.Rev(), settings.ValueOf(view))
	}
	return nil
}

// apply uses a configuration. This example prints it.
func apply(rev int64, cfg Config) {
	fmt.Printf("at revision %d: %s:%s@%s, %d workers, timeout %v\n",
		rev, cfg.DB.User, cfg.DB.Password, cfg.DB.Host, cfg.Workers, cfg.Timeout)
}
