package doozertest_test

import (
	"testing"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/peer/doozertest"
)

func TestPort(t *testing.T) {
	node := doozertest.Start(t)

	_, err := node.Client.Set(t.Context(), "/config/port", client.Clobber, []byte("5432"))
	if err != nil {
		t.Fatal(err)
	}
}
