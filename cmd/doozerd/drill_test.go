package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
)

func TestDrillHasNoPortOfRealClients(t *testing.T) {
	const member = "-drill -members 3 -peers a:7001,b:7002,c:7003 -http :8080 -dns :53 -etcd :2379 "
	for _, flags := range []string{"", "-listen :7001", "-listen 127.0.0.1:7002", "-listen :7009 -advertise a:7001"} {
		_, err := buildOptions(strings.Fields(member + flags))
		require.Contains(t, fmt.Sprint(err), "real clients could reach")
	}

	opt, err := buildOptions(strings.Fields(member + "-listen 127.0.0.1:7009"))
	assert.Equal(t, nil, err)
	assert.Equal(t, []string{"", "", ""}, []string{opt.web, opt.dns.Addr, opt.etcd.addr})
}
