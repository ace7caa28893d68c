package foreign

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/lookup"
)

// znode is a node of ZooKeeper. It can have both a value and children.
type znode struct {
	path         string
	value        []byte
	owner        uint64 // the session that it belongs to, 0, or one of the special owners below
	childChanges int64  // how often a child was created or deleted
	isRoot       bool   // the node is ZooKeeper's root, a directory even if it is empty
	changeID     uint64 // in a dump: mZxid, the id of the latest change to the value
	changeTime   string // in a dump: mtime, the time of the latest change to the value
}

const (
	containerOwner = 1 << 63  // ZooKeeper deletes the node when its last child is deleted
	lifetimeOwner  = 0xff0000 // the top 24 bits of a TTL node's owner; the other bits are the TTL in ms
)

// lifetime returns how long the node exists after a write, or 0 for no limit.
func (n *znode) lifetime() time.Duration {
	if n.owner>>40 != lifetimeOwner {
		return 0
	}
	return time.Duration(n.owner&(1<<40-1)) * time.Millisecond
}

func (n *znode) isEphemeral() bool {
	return n.owner != 0 && n.owner != containerOwner && n.lifetime() == 0
}

// isZooKeepersOwn reports whether a node has ZooKeeper's own settings.
func isZooKeepersOwn(path string) bool {
	return path == "/zookeeper" || strings.HasPrefix(path, "/zookeeper/")
}

// addZnodes adds the nodes that can become files, and marks the directories. An empty node that has or
// had children counts as a directory, since a file would block new children.
func (c *Contents) addZnodes(nodes []znode, source string) error {
	parents := make(map[string]bool)
	for _, n := range nodes {
		if n.path != "/" {
			parents[path.Dir(n.path)] = true
		}
	}

	var wrong validate.Problems
	for _, n := range nodes {
		renamed, isInside := c.rename(strings.TrimSuffix(n.path, "/"))
		if !isInside {
			continue
		}
		if n.isEphemeral() {
			c.LeftOut.OfSessions++
			continue
		}
		where := source + ", node " + n.path
		lifetime := n.lifetime()
		isDir := n.isRoot || parents[n.path] || n.owner == containerOwner || n.childChanges > 0 && len(n.value) == 0
		var err error
		if !isDir || len(n.value) > 0 { // a directory without a value is not written, so any name is fine
			err = c.names.check(renamed)
		}
		if err == nil && lifetime > 0 {
			err = ctl.CheckLifetime(lifetime)
		}
		if err != nil {
			wrong.AddAt(where, err)
			continue
		}
		c.addFile(&File{Path: renamed, Value: n.value, From: where, Lifetime: lifetime, IsDir: isDir})
	}
	return wrong.Err()
}

// dumpHeading begins the output of ZooKeeper's zkSnapShotToolkit.sh. Lines of its log can come
// before it.
const dumpHeading = "ZNode Details (count="

// maxLog is how many bytes are examined to detect the format of a dump. It leaves room for the log lines
// that ZooKeeper's tool can print before dumpHeading.
const maxLog = 64 << 10

// errDumpWithoutValues is the error of a dump without -d, or with -json.
const errDumpWithoutValues = validate.Error("the dump has no values: zkSnapShotToolkit.sh prints them with -d")

// isZooKeeperDump reports whether a text, of which begin is the first part, is the output of
// zkSnapShotToolkit.sh.
func isZooKeeperDump(begin []byte) bool {
	return bytes.HasPrefix(begin, []byte(dumpHeading)) || bytes.Contains(begin, []byte("\n"+dumpHeading))
}

// readZooKeeperDump reads the output of "zkSnapShotToolkit.sh -d". For each node it has the line
// "----", the path, and fields such as " data = YQ==".
func (c *Contents) readZooKeeperDump(lines *bufio.Scanner, name string) error {
	for lines.Scan() && !strings.HasPrefix(lines.Text(), dumpHeading) {
	}
	var nodes []znode
	isPath, isWhole := false, false
	for !isWhole && lines.Scan() {
		line := strings.TrimRight(lines.Text(), " \t\r")
		switch {
		case line == "----":
			isPath = true
		case isPath && strings.HasPrefix(line, "/"):
			isPath = false
			nodes = append(nodes, znode{path: line, isRoot: line == "/"})
		case isPath:
			isWhole = strings.HasPrefix(line, "Session Details")
		case len(nodes) > 0:
			n := &nodes[len(nodes)-1]
			if err := n.readField(line); err != nil {
				return validate.Errorf("%s, node %s: %v", name, n.path, err)
			}
		}
	}

	if err := lines.Err(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if !isWhole {
		return validate.Error(name + ": the end of the dump is missing")
	}
	c.Caveat = describeAge(nodes)
	nodes = slices.DeleteFunc(nodes, func(n znode) bool { return isZooKeepersOwn(n.path) })
	return c.addZnodes(nodes, name)
}

// describeAge says how old a dump is. ZooKeeper writes a snapshot seldom, and has all later changes
// in its transaction log alone.
func describeAge(nodes []znode) string {
	newest := znode{}
	for _, n := range nodes {
		if n.changeID > newest.changeID {
			newest = n
		}
	}
	age := "the snapshot may be old"
	if newest.changeTime != "" {
		age = fmt.Sprintf("the newest value in the snapshot is from %.40s", newest.changeTime)
	}
	return age + ", and it lacks later changes: for a current one, restart ZooKeeper first"
}

// readField parses one "name = value" line of a dump into n. It ignores fields that import does not
// need.
func (n *znode) readField(line string) (err error) {
	field, text, _ := strings.Cut(strings.TrimSpace(line), " =")
	text = strings.TrimSpace(text)
	switch field {
	case "cversion":
		n.childChanges, err = strconv.ParseInt(text, 10, 64)
	case "ephemeralOwner":
		n.owner, err = strconv.ParseUint(text, 0, 64)
	case "mZxid":
		n.changeID, err = strconv.ParseUint(text, 0, 64)
	case "mtime":
		n.changeTime = text
	case "data":
		n.value, err = base64.StdEncoding.DecodeString(text)
	case "dataLength":
		err = errDumpWithoutValues
	}
	return err
}

// ZooKeeperScheme begins the address of ZooKeeper's servers, such as
// zookeeper://10.0.0.5,10.0.0.6:2181/app.
const ZooKeeperScheme = "zookeeper://"

// ReadZooKeeper reads the nodes of a running ZooKeeper: all, or those below the path in the
// address. It calls progress with the number of nodes so far. If ctx ends first, it returns the error
// of ctx.
func ReadZooKeeper(ctx context.Context, address string, names Names, progress func(nodes int)) (*Contents, error) {
	hosts, root, _ := strings.Cut(strings.TrimPrefix(address, ZooKeeperScheme), "/")
	if hosts == "" {
		return nil, cli.UsageError(address + " has no server: name one, as in zookeeper://10.0.0.5:2181")
	}
	silent := log.New(io.Discard, "", 0) // discard the library's log, since it also returns its errors
	conn, _, err := zk.Connect(knownServers(ctx, strings.Split(hosts, ",")), 10*time.Second, zk.WithLogger(silent),
		zk.WithHostProvider(zk.NewDNSHostProvider(zk.WithLookupTimeout(lookup.Limit))))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, conn.Close)()

	w := znodeWalk{conn: conn, root: strings.TrimSuffix("/"+root, "/"), progress: progress}
	if _, err = conn.Sync("/"); err == nil { // this server can be behind the others
		err = w.read("/")
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if err = cmp.Or(err, w.wrong.Err()); err != nil {
		return nil, fmt.Errorf("%s: %w", address, err)
	}

	c := &Contents{names: names}
	c.Caveat = "a running ZooKeeper does not show which nodes have a TTL or are containers, so they have " +
		"become persistent files: a dump has both"
	if err := c.addZnodes(w.nodes, address); err != nil {
		return nil, err
	}
	return c, nil
}

// knownServers omits the servers whose names do not resolve, such as pods that are down, because the zk
// library fails at the first such name. If no name resolves, it returns all, so that the library reports
// the error.
func knownServers(ctx context.Context, servers []string) []string {
	known := slices.DeleteFunc(zk.FormatServers(servers), func(server string) bool {
		host, _, err := net.SplitHostPort(server)
		if err == nil {
			_, err = net.DefaultResolver.LookupHost(ctx, host)
		}
		return err != nil
	})
	if len(known) == 0 {
		return servers
	}
	return known
}

// znodeWalk reads nodes one after the other.
type znodeWalk struct {
	conn  *zk.Conn
	root  string // "", or the path of the node to begin with
	nodes []znode
	wrong validate.Problems

	progress func(nodes int)
}

// read reads a node and those below it. The path is relative to the root.
func (w *znodeWalk) read(name string) error {
	full := path.Join("/", w.root, name)
	if isZooKeepersOwn(full) {
		return nil
	}

	value, stat, err := w.conn.Get(full)
	var children []string
	if err == nil && stat.NumChildren > 0 {
		children, _, err = w.conn.Children(full)
	}

	switch {
	case errors.Is(err, zk.ErrNoNode) && name != "/": // the node was deleted during the walk
		return nil
	case errors.Is(err, zk.ErrNoAuth):
		w.wrong.Add(fmt.Errorf("no access to %s: restart ZooKeeper, and import a dump of the snapshot that it then writes", full))
		return nil
	case err != nil:
		return fmt.Errorf("%s: %w", full, err)
	}

	w.nodes = append(w.nodes, znode{
		path:         name,
		value:        value,
		owner:        uint64(stat.EphemeralOwner),
		childChanges: int64(stat.Cversion),
		isRoot:       full == "/",
	})

	w.progress(len(w.nodes))

	slices.Sort(children) // report errors in a stable order
	for _, child := range children {
		if err := w.read(path.Join(name, child)); err != nil {
			return err
		}
	}
	return nil
}
