package main

import (
	"fmt"
	"math"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// powerSwitch is a listener that can end with all its connections, as in a power cut.
type powerSwitch struct {
	net.Listener
	accepted sync.Map // of net.Conn
}

func (l *powerSwitch) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		l.accepted.Store(c, nil)
	}
	return c, err
}

func (l *powerSwitch) cut() {
	l.Close()
	for c := range l.accepted.Range {
		c.(net.Conn).Close()
	}
}

// serveWithJournal starts the cluster id, in which each durable write succeeds at once. It has
// recovered the cluster origin, without any of its files.
func serveWithJournal(t *testing.T, addr, id, origin string) (*fakenode.Node, *powerSwitch) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	files := &fakenode.Node{Node: &apitest.Node{Tree: st}}
	assert.Equal(t, nil, files.Write(ctl.ID, id))
	assert.Equal(t, nil, files.Write(ctl.Origin, origin+" 1"))
	assert.Equal(t, nil, files.Write(ctl.Journals, "J1"))
	disks := durable.New(st, func(store.View) durable.Rule {
		return func(map[string]int64) int64 { return math.MaxInt32 }
	})

	l, err := net.Listen("tcp", addr)
	assert.Equal(t, nil, err)
	power := &powerSwitch{Listener: l}
	n, end, err := fakenode.ServeAt(power, server.Config{Store: st, Node: &apitest.Node{Disks: disks}})
	assert.Equal(t, nil, err)
	t.Cleanup(end)
	return n, power
}

// A verb with -durable succeeds, unless an outage comes before its files are on disk.
func TestDurableVerbsNoticeAnOutage(t *testing.T) {
	var many strings.Builder
	for i := range client.MostSteps + 1 {
		fmt.Fprintf(&many, `{"path":"/%d","value":"x"}`+"\n", i)
	}
	const one = `{"path":"/a","value":"x"}` + "\n"
	for _, c := range []struct {
		name, command, in string
		hide, outage      int    // writes of the node, of which two come before the command
		prints            string // after the outage
	}{
		{"import at once", "import - /i", one, 0, 5, "unknown     /i/a\n"},
		{"import of an existing file", "import - /d", one, 0, 3, ""},
		{"import in the middle", "import -f - /i", many.String(), 0, 100, "unknown     /i/0\n"},
		{"cp", "cp /d /i", "", 0, 5, "unknown     /i/a\n"},
		{"undo without an answer", "undo -f -r 4 /d", "", 3, 5, ""},
		{"undo with nothing to write", "undo -f -r 5 /d", "", 0, 3, ""},
		{"nop", "nop", "", 0, 3, ""},
	} {
		for _, hasOutage := range []bool{false, true} {
			t.Run(fmt.Sprint(c.name, " ", hasOutage), func(t *testing.T) {
				addr, err := testcluster.FreeAddr()
				assert.Equal(t, nil, err)
				n, power := serveWithJournal(t, addr, "A", "none")
				var out, errs strings.Builder
				doozer := func(command, in string) int {
					out.Reset()
					return run(strings.Fields("-t 60 -a "+addr+" "+command), strings.NewReader(in), &out, &errs)
				}
				assert.Equal(t, 0, doozer("put /d/a old", "")+doozer("put /d/a x", ""), errs.String())

				faults := fakenode.Faults{Hide: c.hide}
				if hasOutage {
					faults.Cancel, faults.Stop = c.outage, func() {
						power.cut()
						serveWithJournal(t, addr, "B", "A")
					}
				}
				n.Do(func() { n.Faults = faults })
				status := doozer(c.command+" -durable", c.in)
				if !hasOutage {
					assert.Equal(t, 0, status, errs.String())
					return
				}
				assert.Equal(t, 127, status, errs.String())
				assert.T(t, strings.Contains(errs.String(), subcmd.ErrMayBeLost.Error()), errs.String())
				assert.T(t, strings.HasPrefix(out.String(), c.prints), out.String())
				assert.T(t, !strings.Contains(out.String(), "written"), out.String())
			})
		}
	}
}
