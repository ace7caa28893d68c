package main

import (
	"os"

	"github.com/ha/doozer/cmd/internal/notify"
	"github.com/ha/doozer/internal/journaling/writer"
)

// serviceManager reports the state of the journal writer to the service manager, such as systemd, that
// started this process.
type serviceManager struct{ socket notify.Socket }

// findServiceManager returns nil if no service manager has started the tool.
func findServiceManager() writer.ServiceManager {
	if os.Getenv("NOTIFY_SOCKET") == "" {
		return nil
	}
	return new(serviceManager)
}

func (m *serviceManager) Ready() error             { return m.socket.Tell(notify.Ready) }
func (m *serviceManager) Status(line string) error { return m.socket.Tell(notify.Status(line)) }
func (m *serviceManager) Stopping() error          { return m.socket.Tell(notify.Stopping) }
