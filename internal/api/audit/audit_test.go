package audit

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

func TestFloodIsLimitedAndHidesNoOtherClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines []string
		var mu sync.Mutex // a timer logs too
		log := Log{Warn: func(msg string, args ...any) {
			mu.Lock()
			defer mu.Unlock()
			lines = append(lines, fmt.Sprint(msg, args))
		}}
		refuse := func(addr, path string) { log.Refused(Client{Addr: addr}, "GET", path, errors.New("no")) }
		for i := range 1000 {
			refuse(fmt.Sprint("10.0.0.1:", i), strings.Repeat("/a", 2000))
		}
		assert.Equal(t, clientLines, len(lines))
		assert.T(t, len(lines[0]) < 2*maxText, lines[0])
		refuse("10.0.0.2:1", "/b")
		assert.T(t, strings.HasSuffix(lines[clientLines], "path /b and_lines_left_out 990]"), lines)

		for i := range 250 {
			refuse(fmt.Sprintf("10.0.1.%d:1", i), "/c")
		}
		assert.Equal(t, maxLines, len(lines))
		log.FailedLogin(Client{Addr: "10.0.0.1:1"})
		time.Sleep(window)
		synctest.Wait()
		assert.Equal(t, "left out audit lines[audit left-out kind refusals and_lines_left_out 161]", lines[maxLines+1])
		refuse("10.0.0.1:1", "/a")
		assert.Equal(t, maxLines+3, len(lines))

		for range clientLines {
			refuse("10.0.0.1:1", "/a")
		}
		log.Flush()
		assert.T(t, strings.HasSuffix(lines[len(lines)-1], "and_lines_left_out 1]"), lines)
	})
}

func TestLinesBeginAsReleased(t *testing.T) {
	var lines []string
	log := Log{Warn: func(msg string, args ...any) { lines = append(lines, fmt.Sprint(msg, args)) }}
	c, why := Client{Addr: "h:1", Port: "http", User: "u"}, errors.New("no")
	log.FailedLogin(c)
	log.BadCertificate(c, why)
	log.Refused(c, "GET", "/a", why)
	c.Port = "etcd"
	log.FailedHandshake(c, io.EOF)
	log.FailedHandshake(c, why)
	assert.Equal(t, []string{
		"a client presented a wrong secret[client h:1 by HTTP audit login-failed user u port http]",
		"a client has no valid certificate[client h:1 by HTTP err no audit tls-failed user u port http]",
		"refused a request[client h:1 by HTTP err no audit refused user u port http verb GET path /a]",
		"refused a connection[client h:1 err no audit tls-failed user u port etcd]",
	}, lines)
}
