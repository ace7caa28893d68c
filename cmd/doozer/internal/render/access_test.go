package render

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

const (
	servers    = 300
	userSecret = "a secret of twenty characters"

	// serversTemplate has a missing file and an empty list for each server.
	serversTemplate = `{{range lsdir "/web"}}{{getv (print "/web/" . "/weight") "1"}}{{ls (print "/web/" . "/tags")}}{{end}}`
)

// proxy renders serversTemplate as a user with rules.
type proxy struct {
	t     *testing.T
	node  *fakenode.Node
	login rights.Secret
	user  *client.Client
	files *Files
}

func newProxy(t *testing.T, glob, rules string) *proxy {
	p := &proxy{t: t, files: FilesMatching(glob)}
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	var end func()
	p.node, end, err = fakenode.ServeAt(l, server.Config{Store: st, Secrets: secrets})
	assert.Equal(t, nil, err)
	t.Cleanup(end)

	for i := range servers {
		p.write(fmt.Sprintf("/web/s%d/addr", i), "x")
	}
	p.login, err = rights.NewSecret("1", userSecret)
	assert.Equal(t, nil, err)
	p.setRules(rules)
	p.user, err = client.Config{Secret: "proxy:" + userSecret}.Dial(t.Context(), l.Addr().String())
	assert.Equal(t, nil, err)
	t.Cleanup(func() { p.user.Close() })
	assert.Equal(t, nil, p.load())
	return p
}

func (p *proxy) load() error { return p.files.Load(p.t.Context(), p.user.Mirror) }

func (p *proxy) write(path, value string) {
	p.node.Do(func() { assert.Equal(p.t, nil, p.node.Write(path, value)) })
}

func (p *proxy) setRules(rules string) {
	p.write(rights.FilePath("proxy"), p.login.String()+"\n"+rules)
	assert.Equal(p.t, 0, len(p.node.Users().Change(nil, p.node.Store.View)), "the rules are invalid")
}

// render returns the error of CheckAccess, and the number of its requests.
func (p *proxy) render() (requests int, err error) {
	tmpl, err := Parse("t", serversTemplate, p.files)
	assert.Equal(p.t, nil, err)
	_, err = tmpl.Execute(p.load)
	assert.Equal(p.t, nil, err)

	var count atomic.Int32
	err = p.files.CheckAccess(p.t.Context(), func(ctx context.Context, s client.Search) (*client.Page, error) {
		count.Add(1)
		return p.user.Search(ctx, s)
	})
	if err == nil {
		p.files.AcceptLookups()
	}
	return int(count.Load()), err
}

func (p *proxy) expectDenied(list string) {
	p.t.Helper()
	_, err := p.render()
	assert.T(p.t, errors.Is(err, client.ErrPermission) && strings.Contains(err.Error(), list), err)
}

func TestMissingFilesShareOneRequest(t *testing.T) {
	requests, err := newProxy(t, "", "read /web/**").render()
	assert.Equal(t, nil, err)
	assert.Equal(t, 1, requests)
}

func TestForbiddenFileHasNoDefault(t *testing.T) {
	newProxy(t, "", "read /web/**\nnone /web/s7/weight").expectDenied("/web/s7/weight")
}

func TestEmptyListsAreCheckedAgainOnlyWithNewRules(t *testing.T) {
	p := newProxy(t, "", "read /web/**")
	_, err := p.render()
	assert.Equal(t, nil, err)

	p.write("/web/s1/addr", "y")
	assert.Equal(t, nil, p.files.Next(t.Context()))
	requests, err := p.render()
	assert.Equal(t, nil, err)
	assert.Equal(t, 0, requests)

	p.setRules("read /web/**\nnone /web/s9/tags/**")
	p.write("/web/s1/addr", "z") // so the new rules arrive together with a change
	for string(p.files.Value("/web/s1/addr")) != "z" {
		assert.Equal(t, nil, p.files.Next(t.Context()))
	}
	p.expectDenied("/web/s9/tags/")
}

func TestListIsNotEmptyBeforeMirrorHasNewRules(t *testing.T) {
	p := newProxy(t, "", "read /web/**\nnone /web/s9/tags/**")
	p.write("/web/s9/tags/a", "")
	p.expectDenied("/web/s9/tags/")
	p.setRules("read /web/**")
	p.expectDenied("/web/s9/tags/")
}

func TestSharedRequestFindsFilesOutsideOfGlob(t *testing.T) {
	p := newProxy(t, "/web/*/*", "read /web/**")
	p.write("/web/s9/tags/a", "")
	requests, err := p.render()
	assert.Equal(t, "/web/s9/tags/** is outside of -glob /web/*/*", fmt.Sprint(err))
	assert.Equal(t, 1, requests)
}
