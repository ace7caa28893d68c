package client

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

var errBrokenTitle = errors.New("the title is broken")

// parseTitle panics for an empty title.
func parseTitle(_ context.Context, v *View) (string, error) {
	f, _ := v.Get("/shop/title")
	if f.Value[0] == '{' {
		return "", errBrokenTitle
	}
	return string(f.Value), nil
}

func (s *shop) checkedMirror(check MirrorCheck[string]) (*CheckedMirror[string], error) {
	m, err := NewSavedCheckedMirror(s.t.Context(), s.config(), s.addr, "/shop/**", s.saved, check)
	if err == nil {
		s.t.Cleanup(m.Close)
	}
	return m, err
}

func TestCheckedMirrorShowsValidStates(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newShop(t, "read /shop/**")
		m, err := NewCheckedMirror(t.Context(), s.admin, "/shop/**", parseTitle)
		assert.Equal(t, nil, err)
		first := m.View()

		for _, write := range [][2]string{{"/shop/title", ""}, {"/shop/title", "{"}, {"/shop/new", "x"}} {
			rev := setFile(t, s.admin, write[0], write[1])
			_, err = m.Await(t.Context(), rev)
			rejected, ok := errors.AsType[*RejectedError](err)
			assert.T(t, ok && rejected.Rev == rev && errors.Is(m.Problem(), m.Rejected()), err)
			assert.T(t, m.View() == first && m.Value() == "one")
		}
		_, err = NewCheckedMirror(t.Context(), s.admin, "/shop/**", parseTitle)
		assert.T(t, errors.Is(err, errBrokenTitle), err)

		view, err := m.Await(t.Context(), setFile(t, s.admin, "/shop/title", "two"))
		assert.Equal(t, nil, errors.Join(err, m.Problem(), m.Rejected()))
		assert.T(t, m.ValueOf(view) == "two" && len(view.ChangesSince(first)) == 2)
	})
}

func TestCheckedMirrorSavesValidStates(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newShop(t, "read /shop/title")
		m, err := s.checkedMirror(parseTitle)
		assert.Equal(t, nil, err)
		good := s.copyText()
		setFile(t, s.admin, "/shop/title", "{")
		s.setRules("read /shop/**")
		time.Sleep(4 * confirmEvery)
		m.Close()
		assert.Equal(t, good, s.copyText()) // with its time

		_, err = s.checkedMirror(func(context.Context, *View) (string, error) { return "", errBrokenTitle })
		assert.T(t, errors.Is(err, errBrokenTitle) && strings.Contains(err.Error(), "no saved copy"), err)

		begun := time.Now()
		m, err = s.checkedMirror(parseTitle)
		assert.Equal(t, nil, err)
		assert.T(t, m.Value() == "one" && errors.Is(m.Problem(), errBrokenTitle), m.Problem())
		assert.T(t, time.Since(begun) < DefaultSavedWait)

		_, err = m.Await(t.Context(), setFile(t, s.admin, "/shop/title", "two"))
		assert.Equal(t, nil, err)
		m.Close()
		setFile(t, s.admin, "/shop/title", "{")
		m, err = s.checkedMirror(parseTitle)
		assert.T(t, err == nil && m.Value() == "two", err)

		setFile(t, s.admin, rights.FilePath("web"), s.secret.String()+"\nread /elsewhere")
		poll.Until(t, "the files are hidden", func() bool { return m.View().Forbidden() != nil })
		assert.T(t, errors.Is(m.Problem(), ErrPermission) && s.copyText() == "", m.Problem())
		assert.T(t, m.View().Len() == 0 && m.Value() == "two")
	})
}

// A copy keeps no file that its user may no longer read, even if the others do not pass the check.
func TestCheckedMirrorDropsHiddenFiles(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newShop(t, "read /shop/**")
		m, err := s.checkedMirror(parseTitle)
		assert.Equal(t, nil, err)

		s.setRules("read /shop/db/**")
		time.Sleep(4 * confirmEvery)
		assert.T(t, m.Rejected() != nil && m.Value() == "one")
		assert.Equal(t, "", s.copyText())

		s.setRules("read /shop/title")
		awaitContents(t, m.Mirror, map[string]string{"/shop/title": "one"})
		m.Close()
		assert.T(t, strings.Contains(s.copyText(), "title") && !strings.Contains(s.copyText(), "/shop/db"))
	})
}

// Without a check, a mirror shows an empty cluster. Only its own cluster can empty its copy.
func TestSavedCopySurvivesEmptyCluster(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newShop(t, "read /shop/**")
		s.savedMirror().Close()
		good := s.copyText()

		other := newShop(t, "read /shop/none")
		other.saved = s.saved
		m := other.savedMirror()
		m.Close()
		assert.T(t, m.View().Len() == 0 && m.SaveErr() != nil)
		assert.Equal(t, good, s.copyText())

		s.setRules("read /shop/none")
		assert.Equal(t, nil, s.savedMirror().SaveErr())
		assert.T(t, !strings.Contains(s.copyText(), "title"))
	})
}

// An empty cluster at the same address has no users. Its refusal fails a start, but the copy stays.
func TestSavedCopySurvivesRefusalByOtherCluster(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s, other := newShop(t, "read /shop/**"), newShop(t, "")
		assert.Equal(t, nil, other.admin.Del(t.Context(), rights.FilePath("web"), Clobber))
		var isReplaced atomic.Bool
		cfg := s.config()
		cfg.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if isReplaced.Load() {
				return virtual.Dialer(t)(ctx, network, other.addr)
			}
			return s.valve.dial(ctx, network, addr)
		}
		m, err := cfg.SavedMirror(t.Context(), s.addr, "/shop/**", s.saved)
		assert.Equal(t, nil, err)

		isReplaced.Store(true)
		s.valve.turn(true)
		time.Sleep(time.Minute)
		assert.T(t, errors.Is(m.Problem(), ErrPermission) && m.View().Len() == 3, m.Problem())
		m.Close()
		_, err = cfg.SavedMirror(t.Context(), s.addr, "/shop/**", s.saved)
		assert.T(t, errors.Is(err, ErrPermission), err)
		assert.Equal(t, 3, s.savedMirror().View().Len())
	})
}
