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

func main() {
	log.SetFlags(0)
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	// The client logs lost connections to standard error.
	c, err := client.Config{Log: slog.Default()}.DialEnv(ctx)
	if err != nil {
		return err
	}
	defer c.Close()

	def := Config{Workers: 4, Timeout: time.Second}
	for cfg, err := range client.Follow(ctx, c, "/config/app", def) {
		switch {
		case errors.As(err, new(*client.DecodeError)):
			fmt.Printf("still at revision %d: %v\n", cfg.Rev, err)
		case err != nil:
			return err
		default:
			apply(cfg)
		}
	}
	return nil
}

// apply uses a configuration. This example prints it.
func apply(cfg client.Loaded[Config]) {
	v, db := cfg.Value, cfg.Value.DB
	fmt.Printf("at revision %d: %s:%s@%s, %d workers, timeout %v\n",
		cfg.Rev, db.User, db.Password, db.Host, v.Workers, v.Timeout)
}
