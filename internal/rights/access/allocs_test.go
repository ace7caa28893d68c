//go:build !race && !msan && !asan

package access

import (
	"testing"

	"github.com/ha/doozer/internal/test/kit/alloctest"
	"github.com/ha/doozer/proto"
)

func TestAccessAllocs(t *testing.T) {
	s, err := New("write me", "read me")
	if err != nil {
		t.Fatal(err)
	}
	secret := []byte("read me")
	alloctest.Check(t, "grant", 0, 0, func() { s.Grant(secret) })
	alloctest.Check(t, "allows", 0, 0, func() { Read.Allows(proto.Request_GET) })
}
