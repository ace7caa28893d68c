package ctl

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestPaths(t *testing.T) {
	assert.Equal(t, "/ctl/cal/0", SlotFile("0"))
	assert.Equal(t, "/ctl/node/AB/addr", NodeFile("AB", Addr))
	assert.Equal(t, "/ctl/deleted/a/b/-", DeletionMark("/a/b"))

	// "." would be a name that no file of an exported folder can have
	assert.Equal(t, "/ctl/deleted/-", DeletionMark("/"))
	for _, c := range []struct {
		path, top, rest string
		is              bool
	}{
		{"/ctl", "/ctl", "", true},
		{"/ctl/lease", Lease, "", true},
		{"/ctl/quota/a/b", Quotas, "a/b", true},
		{"/ctl/node/AB/addr", Nodes, "AB/addr", true},
		{"/ctls", "/ctls", "", false},
		{"/a", "/a", "", false},
		{"/", "/", "", false},
	} {
		assert.Equal(t, c.is, Contains(c.path), c.path)
		top, rest := CutTop(c.path)
		assert.Equal(t, [2]string{c.top, c.rest}, [2]string{top, rest}, c.path)
	}

	for path, want := range map[string][2]string{
		"/ctl/node/AB/addr": {"AB", "addr"}, "/ctl/node/AB": {"AB", ""}, "/ctl/node/AB/x/y": {"AB", "x/y"},
	} {
		id, entry := CutNodeFile(path)
		assert.Equal(t, want, [2]string{id, entry}, path)
	}
}

func TestFormatNumbers(t *testing.T) {
	for text, want := range map[string][2]int{
		"1": {1, 1}, "0 next 1": {0, 1}, "1 next 3": {1, 3}, "2 next 1": {2, 2}, "1 next x": {1, 1},
		"": {}, "x": {}, "-1": {}, "1\n": {}, " next 1": {}, "1 2": {},
	} {
		now, next := FormatNumbers(text)
		assert.Equal(t, want, [2]int{now, next}, text)
	}
	assert.Equal(t, "1", FormatText(1, 1))
	assert.Equal(t, "0 next 1", FormatText(0, 1))
}

func TestIsFree(t *testing.T) {
	for slot, free := range map[string]bool{
		"":                 true,
		"\n":               true,
		" \r\n":            true,
		"0123456789ABCDEF": false,
		"x\n":              false,
	} {
		assert.Equal(t, free, IsFree([]byte(slot)), slot)
	}
}

func TestNode(t *testing.T) {
	var n Node
	for entry, value := range map[string]string{
		Addr:     "a:1",
		Hostname: "a",
		Version:  "v1",
		Applied:  "12",
		Writable: "true",
		Leaving:  "false",
		MaxBytes: "5",
		"other":  "x",
	} {
		n.Set(entry, value)
	}

	assert.Equal(t, Node{Addr: "a:1", Hostname: "a", Version: "v1", Applied: 12, Writable: true}, n)
	n.Set(Applied, "many")
	n.Set(Writable, "yes")
	assert.Equal(t, Node{Addr: "a:1", Hostname: "a", Version: "v1"}, n)
	n.Set(Addr, NoAddr)
	assert.Equal(t, UnknownAddr, n.Addr)
}

// A member of version 1.1.0 that is stopped writes its host alone.
func TestAddressWithoutPort(t *testing.T) {
	for host, full := range map[string]string{"10.0.0.1": "10.0.0.1:8046", "::1": "[::1]:8046"} {
		var shown Node
		shown.Set(Addr, host)
		shown.Set(FullAddr, full)
		assert.Equal(t, full, shown.Addr)
		assert.Equal(t, full, WholeAddr(host, full))
		assert.Equal(t, "", WholeAddr("", full))
	}
}
