package testcluster

import (
	"context"
	"net/http"
	"os/exec"
)

// StartEtcd starts an etcd with its data in dir, as a cluster of its own. It returns when etcd
// serves at addr. The machine needs the program etcd. The flags take precedence over its own.
func StartEtcd(ctx context.Context, dir string, flags ...string) (p *Process, addr string, err error) {
	addrs, err := FreeAddrs("127.0.0.1")
	if err != nil {
		return nil, "", err
	}
	peerAddrs, err := FreeAddrs("127.0.0.1")
	if err != nil {
		return nil, "", err
	}

	clients, peers := "http://"+addrs[0], "http://"+peerAddrs[0]
	p, err = Start("etcd",
		exec.Command("etcd", append([]string{"--data-dir", dir, "--unsafe-no-fsync", "--log-level", "error",
			"--listen-client-urls", clients, "--advertise-client-urls", clients,
			"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster",
			"default=" + peers},
			flags...)...))
	if err != nil {
		return nil, "", err
	}

	if err = p.Await(ctx, "it serves", func() bool { return isHealthy(ctx, clients) }); err != nil {
		p.Kill()
		return nil, "", err
	}
	return p, addrs[0], nil
}

// isHealthy reports whether an etcd serves at a URL.
func isHealthy(ctx context.Context, url string) bool {
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/health", http.NoBody)
	if err != nil {
		return false
	}
	resp, err := http.DefaultClient.Do(q)
	if err != nil {
		return false
	}
	return resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}
