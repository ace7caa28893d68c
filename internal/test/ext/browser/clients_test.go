package browser

import (
	"context"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/web"
)

// withClients is a lone node that lists clients.
type withClients struct{ lone }

func (withClients) Clients(context.Context) *proto.Load {
	return &proto.Load{
		Clients: []proto.ClientLoad{
			{User: "cron", Addr: "10.0.0.7", Conn: "10.0.0.7:51234", Requests: 2000},
			{User: "web", Addr: "10.0.0.5", Requests: 2, Watches: 4},
			{User: "web", Addr: "10.0.0.6", Requests: 1, Watches: 5},
		},
		Missing: []proto.MissingNode{{Addr: "c:8046", Error: "<b>no answer</b>"}},
	}
}

func TestBrowserListsClients(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	b := browse(t, start(t, web.Config{Store: w.Store, Node: withClients{lone{w}}}))
	b.visit("#clients")
	b.until(texts("#clients td.address"), []any{"10.0.0.7:51234", "10.0.0.5", "10.0.0.6"})
	b.until(text("#clients .asof"), "The clients of c:8046 are missing: <b>no answer</b>.")
	b.press("user")
	b.press("watches")
	b.until(texts(`#clients td[data-name=Watches]`), []any{"9", "0"})
	b.do(chromedp.Reload())
	b.until(texts(`#clients [aria-pressed=true]`), []any{"user", "watches"})
	b.until(texts(`#clients td[data-name=Watches]`), []any{"9", "0"})

	b.do(chromedp.EmulateViewport(390, 844))
	b.until(`[...document.querySelectorAll("html, #clients")].every((el) => el.scrollWidth <= el.clientWidth)`, true)
}
