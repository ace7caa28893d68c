package server

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights/rightstest"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/internal/test/kit/worktest"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func TestLongFieldsAreRefused(t *testing.T) {
	c, long := dial(t, start(t, nil)), strings.Repeat("a.", 15000)
	const page = "OTHER (from, to, after or owner of the page has 30000 bytes, and may have at most 4096)"
	owned := a(walk).path("/ctl/link/**").page("", "", "", proto.Page_COUNT)
	owned.m.Page.Owner = &long
	for q, want := range map[*ask]string{
		a(walk).path("/d/*").page(long, "", "", proto.Page_COUNT): page,
		a(walk).path("/d/*").page("", long, "", proto.Page_COUNT): page,
		a(walk).path("/d/*").page("", "", long, proto.Page_FILES): page,
		owned:                                 page,
		a(proto.Request_LOG).path("/" + long): "BAD_PATH",
		a(proto.Request_LOG).path("/").value(long + long + long): "OTHER (the filter has 90000 bytes, and may have at most 65536)",
		a(present).value(long + long + long):                     "OTHER (the secret has 90000 bytes, and may have at most 65536)",
	} {
		c.send(q)
		c.expect("flags 3 " + want)
	}

	longest := long[:4096]
	c.send(a(walk).path("/d/*").page(longest, longest, "", proto.Page_COUNT))
	c.expect("flags 3 rev 0 len 0")

	longestSecret := strings.Repeat("a", 64<<10)
	c = dial(t, guarded(t, longestSecret, "ro"))
	c.send(a(present).value("ro")) // before a login, the limit holds for the whole frame
	c.expect("flags 3")
	c.send(a(present).value(longestSecret))
	c.expect("flags 3")
}

// A user's rules can take long for a small request. A worker then answers it.
func TestManyRulesAreAskedOutsideTheLoop(t *testing.T) {
	var rules strings.Builder
	for i := range 100 {
		fmt.Fprintf(&rules, "read /d/%03d\n", 2*i)
	}
	w := newTwins(t)
	w.setRules(rightstest.Rules(rules.String()))
	steps := worktest.Measure(func() {
		w.user.send(a(walk).path("/d/*").page("0", "9", "", proto.Page_COUNT))
		w.user.recvOK()
	})
	assert.T(t, steps.All > 100_000 && steps.Loop < 1000, steps)
}

// FuzzFrame sends any frame as a user with rules. Its steps in the loop have to be linear in its length.
func FuzzFrame(f *testing.F) {
	dots := strings.Repeat("a.", 2000)
	ranges := a(txn)
	for range 100 {
		ranges.step(proto.Step_DEL_RANGE, "/d", store.Clobber, "")
	}
	for _, q := range []*ask{
		a(walk).path("/d/**").page(dots, "b", "", proto.Page_COUNT),
		a(walk).path("/d/*").page("", dots, dots, proto.Page_COUNT, proto.Page_FILES),
		a(proto.Request_WATCH).path("/d/" + strings.Repeat("*x", 2000)).rev(1),
		a(proto.Request_SET).path("/d" + strings.Repeat("/y", store.MaxNames-1)).rev(store.Clobber).value("v"),
		a(get).path("/d/" + dots).full(),
		a(getdir).path("/").offset(1),
		ranges,
	} {
		frame, _ := q.m.MarshalVT()
		f.Add(frame)
	}

	f.Fuzz(func(t *testing.T, frame []byte) {
		virtual.Run(t, func(t *testing.T) {
			w := newTwins(t)
			files := []store.Step{{Kind: store.Set, Path: "/d/b" + strings.Repeat("/x", 100)}}
			for n := 1; n < 20; n += 2 {
				files = append(files, store.Step{Kind: store.Set, Path: "/d/" + dots[:n] + "/x"})
			}
			w.commit([]store.Step{{Kind: store.Set, Path: "/ctl/format", Value: []byte("1")}}, files)
			w.setRules("none /**/secret\nwrite /d/**")
			steps := worktest.Measure(func() {
				go w.user.conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...))
				synctest.Wait()
			})
			assert.T(t, steps.Loop <= 200_000+2000*len(frame), steps)
			w.user.in.Close()
		})
	})
}
