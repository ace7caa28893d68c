package e2e

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// nodeProxy is a client of an nginx in front of the nodes, which has the settings of doc/http.md.
type nodeProxy struct {
	*http.Client
	addr, url string // the URL has the user's login
}

func httpAddrs(c *testcluster.Cluster) (addrs []string) {
	for _, m := range c.Machines {
		addrs = append(addrs, m.HTTP)
	}
	return addrs
}

// startNodeProxy starts nginx. The replacements take precedence over the cluster's addresses.
func startNodeProxy(t *testing.T, c *testcluster.Cluster, replacements ...string) nodeProxy {
	t.Helper()
	front, keys := freeAddr(t), securetest.New(t, "public").Node(t)
	replacements = append(replacements, nodeReplacements(":8080", httpAddrs(c))...)
	startNginx(t, printed.Block(t, "http.md", "proxy_pass", append(replacements, "443", front,
		"/etc/nginx/site.pem", keys.Cert, "/etc/nginx/site.key", keys.Key, "/etc/nginx/doozer-ca.pem", c.CA)...))
	poll.UntilNil(t, "nginx listens", func() error {
		conn, err := net.Dial("tcp", front)
		if err != nil {
			return err
		}
		return conn.Close()
	})

	cas, err := secure.ReadAuthorities(keys.CA)
	assert.Equal(t, nil, err)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: cas}, DisableKeepAlives: true}
	return nodeProxy{&http.Client{Transport: transport, Timeout: patience}, front, "https://" + c.User.Secret + "@" + front}
}

// call sends a request as the web UI does, and returns the body of an answer with status 200.
func (p nodeProxy) call(method, route, body string) (string, error) {
	request, err := http.NewRequest(method, p.url+route, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header.Set("Origin", "https://"+p.addr)
	request.Header.Set("Sec-Fetch-Site", "same-origin")
	answer, err := p.Do(request)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", answer.Status, text)
	}
	return string(text), err
}

func TestNginxInFrontOfNodes(t *testing.T) {
	testenv.NeedsTool(t, "nginx")
	t.Parallel()
	c := testcluster.ForTest(t, testcluster.Config{Members: 1, Rights: []string{"write /app/**"}})
	node := c.Machines[0]
	start := func(t *testing.T, replacements ...string) nodeProxy {
		return startNodeProxy(t, c, append(replacements, "10.0.0.2:8080", node.HTTP, "10.0.0.3:8080", node.HTTP,
			"proxy_connect_timeout 2s", "proxy_connect_timeout 1m")...)
	}

	t.Run("the largest write passes a dead node", func(t *testing.T) {
		proxy, largest := start(t, "10.0.0.1:8080", freeAddr(t)), strings.Repeat("x", 2<<20)
		_, err := proxy.call("PUT", "/v1/files/app/large", largest)
		assert.Equal(t, nil, err)
		got, err := proxy.call("GET", "/v1/files/app/large", "")
		assert.T(t, got == largest, len(got), err)
	})

	t.Run("a watch is not buffered", func(t *testing.T) {
		proxy := start(t)
		watch, err := proxy.Get(proxy.url + "/v1/watch?glob=/app/watched")
		assert.Equal(t, nil, err)
		defer watch.Body.Close()
		list := fmt.Sprintf(`{"watches":[{"glob":"/app/watched","after":%q}]}`, watch.Header.Get("Doozer-Position"))
		shared, err := proxy.Post(proxy.url+"/v1/watches", "application/json", strings.NewReader(list))
		assert.Equal(t, nil, err)
		defer shared.Body.Close()

		_, err = proxy.call("PUT", "/v1/files/app/watched", "news")
		assert.Equal(t, nil, err)
		for _, stream := range []io.Reader{watch.Body, shared.Body} {
			for lines := bufio.NewScanner(stream); !strings.Contains(lines.Text(), `"value":"news"`); {
				assert.T(t, lines.Scan(), lines.Err())
			}
		}
	})

	t.Run("a write that has reached a node is not repeated", func(t *testing.T) {
		keys := securetest.New(t, "dying").Node(t)
		cert, err := tls.LoadX509KeyPair(keys.Cert, keys.Key)
		assert.Equal(t, nil, err)
		l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{cert}})
		assert.Equal(t, nil, err)
		dying := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })}
		go func() { _ = dying.Serve(l) }()
		defer dying.Close()

		proxy := start(t, "10.0.0.1:8080", l.Addr().String(), "proxy_ssl_verify on", "proxy_ssl_verify off")
		_, err = proxy.call("PUT", "/v1/files/app/once", "1")
		require.Contains(t, fmt.Sprint(err), "504 Gateway")
		_, err = c.Get(timed(t), 0, "/v1/files/app/once")
		require.Contains(t, fmt.Sprint(err), "404 Not Found")
	})

	t.Run("connections are kept, and only a read is repeated if one breaks", func(t *testing.T) {
		var broken atomic.Int32
		fake := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/break" {
				broken.Add(1)
				panic(http.ErrAbortHandler)
			}
			fmt.Fprint(w, r.RemoteAddr)
		}))
		defer fake.Close()
		addr := fake.Listener.Addr().String()
		proxy := start(t, "10.0.0.1:8080", addr, "10.0.0.2:8080", addr+" down", "10.0.0.3:8080", addr+" max_fails=0",
			"proxy_ssl_verify on", "proxy_ssl_verify off")

		for method, attempts := range map[string]int32{"GET": 2, "PUT": 1, "DELETE": 1, "POST": 1} {
			first, err := proxy.call(method, "/", "")
			assert.Equal(t, nil, err)
			second, err := proxy.call(method, "/", "")
			assert.Equal(t, first, second, err)
			_, err = proxy.call(method, "/break", "")
			assert.Equal(t, attempts, broken.Swap(0), method, err)
		}
	})

	t.Run("both ends name an old TLS version", func(t *testing.T) {
		_, err := start(t, "TLSv1.3", "TLSv1.2").call("GET", "/livez", "")
		require.Contains(t, fmt.Sprint(err), "502 Bad Gateway")
		for port, addr := range map[string]string{"http": node.HTTP, "tcp": node.Addr} {
			_, err := tls.Dial("tcp", addr, &tls.Config{MaxVersion: tls.VersionTLS12})
			require.Contains(t, fmt.Sprint(err), "protocol version not supported")
			cause := regexp.MustCompile(`WARN.*at most TLS 1.2, and this port needs TLS 1.3.*port=` + port)
			poll.Until(t, "the node logs "+cause.String(), func() bool { return cause.MatchString(node.Stderr.String()) })
		}
	})
}
