package subcmd

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/meta/watchers"
	"github.com/ha/doozer/proto"
)

func TestLargeFleetFitsOnAScreen(t *testing.T) {
	const programs = 10_000
	for name, vary := range map[string]func(w *proto.Watcher, own string){
		"equal":    func(*proto.Watcher, string) {},
		"globs":    func(w *proto.Watcher, own string) { w.Glob += own },
		"messages": func(w *proto.Watcher, own string) { w.State, w.Message = proto.Watcher_REJECTED, own },
		"all": func(w *proto.Watcher, own string) {
			w.Program, w.User, w.Glob, w.Message = own, own, own, own
			w.State, w.Port = proto.Watcher_State(len(own)), []string{"tcp", "http", "etcd"}[own[0]%3]
		},
	} {
		list := []*proto.Watcher{{Program: "odd[7]@h", Glob: "/b", Port: "tcp", State: proto.Watcher_PLAIN}}
		for i := range programs {
			w := &proto.Watcher{Program: fmt.Sprintf("shop[1]@h%d", i), Glob: "/a", Port: "tcp", State: proto.Watcher_CURRENT}
			vary(w, strconv.Itoa(i))
			list = append(list, w)
		}
		table := FleetTable(&watchers.Fleet{Watchers: list}, false)
		rows, sum := strings.Split(strings.TrimSpace(table), "\n")[1:], 0
		for _, row := range rows {
			count, err := strconv.Atoi(strings.Fields(row)[0])
			assert.Equal(t, nil, err)
			sum += count
		}
		assert.T(t, len(rows) <= 20 && sum == programs+1 && strings.Contains(table, "odd[7]"), name, table)
		assert.Equal(t, name != "equal", strings.Contains(table, "(others)"), name, table)
	}
}

func TestTextOfClientsStaysText(t *testing.T) {
	const evil = "\x1b[2J\r\n\t\u202e\xff"
	f := &watchers.Fleet{Watchers: []*proto.Watcher{
		{Program: evil + "[1]@" + evil, User: evil, Glob: evil, Message: evil, State: proto.Watcher_REJECTED},
		{Program: "long", Message: strings.Repeat("ä", 499) + "!", State: proto.Watcher_REJECTED},
	}}
	for _, each := range []bool{false, true} {
		table := FleetTable(f, each)
		assert.T(t, strings.Count(table, "\n") == 3 && !strings.ContainsAny(table, "\x1b\r\t\u202e") && utf8.ValidString(table), table)
		assert.Equal(t, each, strings.Contains(table, "!"))
	}
}
