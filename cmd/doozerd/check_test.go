package main

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/journaling/child"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer"
)

func TestCheckWriter(t *testing.T) {
	dir, programs := t.TempDir(), t.TempDir()
	t.Setenv("PATH", programs)
	assertRefused := func(path, want string) {
		t.Helper()
		err := checkWriter(path, "")
		assert.Tf(t, err != nil && strings.Contains(err.Error(), want), "%s: got %v, want %q", path, err, want)
	}

	missing := filepath.Join(dir, "a", "b")
	assertRefused(dir, "-data-dir needs the program doozer-backup")
	assertRefused(missing, "-data-dir needs the program doozer-backup")
	release, err := new(journal.Disk).Reserve(t.Context(), dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, checkWriter(dir, "")) // a tool that runs by itself writes it
	assert.Equal(t, nil, release())

	assert.Equal(t, nil, os.WriteFile(filepath.Join(programs, child.ProgramName), nil, 0o700))
	assert.Equal(t, nil, checkWriter(dir, ""))
	assert.Equal(t, nil, checkWriter(missing, "")) // the program creates the folder

	link := filepath.Join(dir, "link")
	assert.Equal(t, nil, os.Symlink(missing, link))
	assertRefused(link, link+" is a link to a directory that does not exist")
	assertRefused(filepath.Join(link, "below"), link+" is a link to a directory that does not exist")

	if os.Getuid() != 0 { // root may write everywhere
		assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, "note"), nil, 0))
		assert.Equal(t, nil, checkWriter(dir, ""))
		file := filepath.Join(dir, "id")
		assert.Equal(t, nil, os.WriteFile(file, nil, 0))
		assertRefused(dir, file+": permission denied")
		assert.Equal(t, nil, os.Chmod(dir, 0o500))
		defer os.Chmod(dir, 0o700)
		assertRefused(dir, dir+": permission denied")
		assertRefused(missing, dir+": permission denied")
	}
}

// A spare with "-l :8046" would wait without limit, since no seed tells it its address.
func TestCheckOwnSeed(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer other.Close()
	own, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	_, port, _ := net.SplitHostPort(own)

	r := reachability{net.ResolveTCPAddr, net.InterfaceAddrs}
	spare := peer.Config{Addr: ":" + port, Attach: []string{other.Addr().String()}, Members: 1}
	err = r.checkOwnSeed(t.Context(), &spare)
	assert.Tf(t, errors.Is(err, peer.ErrNotDialable), "got %v, want ErrNotDialable", err)

	advertised, seed := spare, spare
	advertised.Advertise = own
	seed.Attach = []string{other.Addr().String(), own}
	assert.Equal(t, nil, r.checkOwnSeed(t.Context(), &advertised))
	assert.Equal(t, nil, r.checkOwnSeed(t.Context(), &seed))

	// The machine does not know that the seed leads to it, as behind a router.
	r.local = func() ([]net.Addr, error) { return nil, errors.New("unknown") }
	assert.Equal(t, nil, r.checkOwnSeed(t.Context(), &seed))
}
