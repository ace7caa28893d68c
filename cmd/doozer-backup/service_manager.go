package main

import (
	"os"

	"github.com/ha/doozer/cmd/internal/notify"
	"github.com/ha/doozer/internal/journaling/writer"
)

// serviceManager sends the state of the writer to the service manager that has started the tool.
type serviceManager struct{}

// findServiceManager returns nil if no service manager has started the tool.
func findServiceManager() writer.ServiceManager {
	if os.Getenv("NOTIFY_SOCKET") == "" {
		return nil
	}
	return serviceManager{}
}

func (serviceManager) Ready() error             { return notify.Tell(notify.Ready) }
func (serviceManager) Status(line string) error { return notify.Tell(notify.Status(line)) }
func (serviceManager) Stopping() error          { return notify.Tell(notify.Stopping) }
