package clients

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
)

// Each transport of both libraries passes the table of HTTP.
func TestHTTPCases(t *testing.T) {
	t.Parallel()
	inEachHTTPClient(t, "http_cases", func(t *testing.T, command []string) {
		t.Parallel()
		table, node := ruleTable(t, "http"), new(rawNode)
		assert.Equal(t, nil, json.Unmarshal([]byte(webtest.ReadFile(t, table)), node))
		cert, ca := selfSigned(t, "localhost")
		secure := node.listen(t, func(c net.Conn) net.Conn {
			return tls.Server(c, &tls.Config{Certificates: []tls.Certificate{cert}})
		})
		plain := node.listen(t, func(c net.Conn) net.Conn { return c })
		checkProgram(t, append(command, table, "https://"+secure, ca, "http://"+plain)...)
	})
}

// rawNode answers a request for a path that ends with a number by that row of the table. For /echo
// it sends the request's headers and body, and the number of such requests.
type rawNode struct {
	Answers []struct {
		Answer string
		Ends   bool
	}
	echoes atomic.Int64
}

// listen serves a new address until the test ends. It ends connections without TLS's closing alert,
// like a proxy that dies.
func (n *rawNode) listen(t *testing.T, wrap func(net.Conn) net.Conn) (addr string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer c.Close()
				n.serve(wrap(c))
			}()
		}
	}()
	return strings.Replace(l.Addr().String(), "127.0.0.1", "localhost", 1)
}

func (n *rawNode) serve(c net.Conn) {
	for requests := bufio.NewReader(c); ; {
		r, err := http.ReadRequest(requests)
		if err != nil {
			return
		}
		row, err := strconv.Atoi(path.Base(r.URL.Path))
		if err != nil {
			n.echo(c, r)
			continue
		}

		var answer []byte
		for _, char := range n.Answers[row].Answer {
			answer = append(answer, byte(char))
		}
		if _, err := c.Write(answer); err != nil || n.Answers[row].Ends {
			return
		}
	}
}

func (n *rawNode) echo(c net.Conn, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // the script notices a short one
	told := map[string]any{"body": string(body), "count": n.echoes.Add(1)}
	for name, values := range r.Header {
		told[strings.ToLower(name)] = strings.Join(values, ", ")
	}
	text, _ := json.Marshal(told) // it has only texts and a number
	fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(text), text)
}
