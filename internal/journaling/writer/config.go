package writer

import (
	"io/fs"
	"log/slog"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/journal"
)

// Config says which cluster to follow, and how to write its journal. Dir, Log, the two sizes and
// SnapshotAge are required, and so is Addr except for RunChild.
type Config struct {
	Dir  string      // the journal's directory
	Mode fs.FileMode // the mode of new files; 0 means the default of package journal

	// Addr has the cluster's addresses, as for client.Config.Dial. For a member's journal it names only
	// the member's node.
	Addr   string
	Client client.Config // secrets, TLS and the network

	// Member makes this the journal from which the node at Addr recovers. Otherwise it is a backup.
	Member bool
	Socket string // the private socket of the member's node, if it has one
	// NodeCert is the file with the certificate of the member's node. If it is empty, the node's
	// certificate is verified for the host in Addr.
	NodeCert string

	CommitEvery   time.Duration     // the shortest time between two commits; a backup raises it to batchPause
	SegmentBytes  int64             // a new segment begins after this size
	SnapshotBytes int64             // a snapshot is due after changes of this size
	SnapshotAge   time.Duration     // A snapshot is also due when the last one has this age.
	Keep          journal.Retention // the limits for keeping old snapshots and segments
	// KeepIsDefault says that the operator has not set Keep. A member's new journal then uses the lower
	// limits of newMemberKeep.
	KeepIsDefault bool

	Listen  string // the address at which to serve /metrics and /status; "": none
	Report  string // the file of the tree to which a backup writes its revision; "": none
	Retry   bool   // a backup also tries again if its first connection fails
	Partial bool   // a backup may lack the files that its client may not read
	Version string // the program's version, for the status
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

	parent *parent // set by RunChild
	// failure is the error of a child's previous attempt. The status shows it until the writer follows
	// its node again.
	failure error
	storage journal.Disk // the disk, taken from the writer's context
	wall    origin.Clock // the wall clock, taken from the writer's context
}

// ServiceManager receives the state of the writer, as systemd does for a unit of type notify.
type ServiceManager interface {
	Ready() error             // is called once the first snapshot is durable
	Status(line string) error // receives the writer's state as a sentence for people
	Stopping() error
}

// batchPause is the time from one batch of a backup to the next. Without it a busy cluster causes a thousand
// commits a second, which take a third of the writer's CPU time, although no client waits for them.
// Clients do wait for a member's journal. So it has no pause, and its disk sets the pace: a batch is what
// has arrived during the previous sync.
const batchPause = 5 * time.Millisecond

// commitPause returns the shortest time between two commits of a backup.
func (cfg *Config) commitPause() time.Duration { return max(cfg.CommitEvery, batchPause) }
