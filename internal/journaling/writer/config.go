package writer

import (
	"io/fs"
	"log/slog"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/journal"
)

// Config says which cluster to follow, and how to write its journal. Dir, Log, the two sizes and
// SnapshotAge are required, and so is Addr except for RunChild.
type Config struct {
	Dir  string      // of the journal
	Mode fs.FileMode // of new files; 0: the default of package journal

	Addr   string        // of the cluster, as for client.Config.Dial; for a member, of its node alone
	Client client.Config // secrets, TLS and the network

	// Member makes this the journal from which the node at Addr recovers. Otherwise it is a backup.
	Member   bool
	Socket   string // the private socket of that node; "": there is none
	NodeCert string // the file with that node's certificate; "": it is verified for the host in Addr

	CommitEvery   time.Duration     // the shortest time between two commits; 0: one for each batch
	SegmentBytes  int64             // a new segment begins after this size
	SnapshotBytes int64             // a snapshot is due after changes of this size
	SnapshotAge   time.Duration     // and after this time
	Keep          journal.Retention // which old files stay
	KeepIsDefault bool              // Keep is only a default, so a member's new journal keeps less

	Listen  string // the address at which to serve /metrics and /status; "": none
	Report  string // the file of the tree to which a backup writes its revision; "": none
	Retry   bool   // a backup also tries again if its first connection fails
	Version string // of the program, for the status
	Log     *slog.Logger
	Service ServiceManager // nil: no service manager has started the program

	// DroppedLogLines, if not nil, returns the number of lines that Log has lost.
	DroppedLogLines func() int64

	// Fstab is the path of a table in the form of fstab(5). A new journal waits for the disk that
	// the table has for Dir. "": it does not wait.
	Fstab string

	// RunLong, if not nil, calls each task that needs the processor for more than a few
	// milliseconds, and returns its error. Several tasks can run at a time.
	RunLong func(task func() error) error

	parent  *parent      // set by RunChild
	failure error        // of a child's last attempt; its status has that until the journal follows
	storage journal.Disk // of the context that the writer runs with
	wall    origin.Clock // of the same context
}

// ServiceManager receives the state of the writer, as systemd does for a unit of type notify.
type ServiceManager interface {
	Ready() error             // the first snapshot is durable
	Status(line string) error // a sentence for people
	Stopping() error
}

// batchPause is the time from one batch to the next. Without it a busy cluster causes a thousand
// commits a second. They take a third of the tool's CPU time, and the durable revision is not
// reported that often.
const batchPause = 5 * time.Millisecond

// commitPause returns the shortest time between two commits of a backup.
func (cfg *Config) commitPause() time.Duration { return max(cfg.CommitEvery, batchPause) }
