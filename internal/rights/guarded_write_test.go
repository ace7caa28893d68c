package rights

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// applyTo applies a mutation to the store of a table, and returns its result.
func (b *table) applyTo(m []byte) error {
	rev := b.st.View().Applied() + 1
	return b.st.Apply([]store.Entry{{Seqn: rev, Mutation: m}}, rev, nil)[0]
}

func (b *table) login(rules string) *Login {
	secret, err := NewSecret("1", strings.Repeat("x", MinSecret))
	assert.Equal(b.t, nil, err)
	assert.Equal(b.t, 0, len(b.set("u", secret.String()+"\n"+rules)))
	l, ok := b.Login("u", []byte(strings.Repeat("x", MinSecret)))
	assert.T(b.t, ok)
	return l
}

// A write that was allowed by earlier rules is not applied, and the present rules decide.
func TestDecidesAgain(t *testing.T) {
	b := newTable(t)
	l := b.login("write /a")
	secret := l.with.String()
	m, err := store.EncodeSet("/a", nil, store.Clobber)
	assert.Equal(t, nil, err)
	w := NewGuardedWrite(l)
	assert.Equal(t, nil, w.Decide(b.st.View(), m))
	guarded, err := w.Guard()
	assert.Equal(t, nil, err)

	b.set("u", secret+"\nwrite /*")
	result := b.applyTo(guarded)
	assert.T(t, errors.Is(result, store.ErrRevMismatch), result)
	guarded, err = w.Again(b.st.View(), result)
	assert.Equal(t, nil, err)
	b.set("u", secret+"\nread /a")
	result = b.applyTo(guarded)
	_, rev := b.st.View().Get("/a")
	assert.Equal(t, store.Missing, rev)
	_, err = w.Again(b.st.View(), result)
	assert.Equal(t, ErrDenied, err)
}

// After an outage, a write can come before the member's write that ends an overdue membership.
func TestOverdueMembershipAllowsNoWrite(t *testing.T) {
	b, end := newTable(t), time.Date(2030, 1, 31, 18, 0, 0, 0, time.UTC)
	b.raiseFormat()
	b.set("@oncall", "write /jobs/**\nnone /web/keys")
	b.set("@web", "write /web/**")
	l := b.login("groups add up\n@oncall until 2030-01-31T18:00:00Z\n@web")
	allowedAt := func(now time.Time) (paths []string) {
		b.Now = func() time.Time { return now }
		for _, path := range []string{"/jobs/a", "/web/a", "/web/keys"} {
			m, err := store.EncodeSet(path, nil, store.Clobber)
			assert.Equal(t, nil, err)
			if NewGuardedWrite(l).Decide(b.st.View(), m) == nil {
				paths = append(paths, path)
			}
		}
		return paths
	}
	assert.Equal(t, []string{"/jobs/a", "/web/a"}, allowedAt(end.Add(-1)))
	assert.Equal(t, []string{"/web/a"}, allowedAt(end))
}

// A user can have as many steps in a transaction as others, and errors name the step that the
// client knows.
func TestStepsOfUsers(t *testing.T) {
	b := newTable(t)
	l := b.login("write /a/**")
	format, err := store.EncodeSet(ctl.Format, []byte("1"), store.Clobber) // as in each cluster with users
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, b.applyTo(format))
	var steps []store.Step
	for i := range store.MaxSteps {
		steps = append(steps, store.Step{Kind: store.Set, Path: fmt.Sprintf("/a/%d", i)})
	}

	m, err := store.EncodeTxn(steps)
	assert.Equal(t, nil, err)
	write := func(m []byte) error {
		w := NewGuardedWrite(l)
		if err := w.Decide(b.st.View(), m); err != nil {
			return err
		}
		guarded, err := w.Guard()
		assert.Equal(t, nil, err)
		result := b.applyTo(guarded)
		again, err := w.Again(b.st.View(), result)
		assert.T(t, again == nil && err == nil, err)
		return w.Result(result)
	}

	assert.Equal(t, nil, write(m))
	assert.Equal(t, error(&store.StepError{Step: 0, Err: store.ErrRevMismatch}), write(m))
	one, err := store.EncodeSet("/a/1", nil, store.Missing)
	assert.Equal(t, nil, err)
	assert.Equal(t, store.ErrRevMismatch, write(one))
	steps[5].Path = "/b"
	m, err = store.EncodeTxn(steps)
	assert.Equal(t, nil, err)
	assert.Equal(t, error(&store.StepError{Step: 5, Err: ErrDenied}), write(m))
}

// The error about a quota has no numbers of hidden files.
func TestQuotaErrorOfUsers(t *testing.T) {
	l := newTable(t).login("write /a/**")
	full := &store.QuotaError{
		Charge: store.Charge{Quota: store.Quota{Dir: "/a", File: "/ctl/quota/a", Used: 7, Max: 8}, Adds: 5},
	}
	w := NewGuardedWrite(l)
	assert.Equal(t, error(full), w.Result(full))
	full.Dir = "/b"
	assert.Equal(t, store.ErrQuota, w.Result(full))
	full.Dir, full.File = "", ""
	assert.Equal(t, store.ErrQuota, w.Result(full))
	assert.Equal(t, error(full), (*GuardedWrite)(nil).Result(full))
}

// Only the user that began a session may change it, although others can learn its name, and
// although the rules are the same.
func TestSessionsHaveOwners(t *testing.T) {
	b := newTable(t)
	l := b.login("write /a/**")
	began := func(path, author string) {
		from := origin.Origin{Author: author}
		m, err := store.EncodeStep(&store.Step{
			Kind:   store.Set,
			Path:   path,
			Rev:    store.Clobber,
			Fields: from.AppendFields(nil),
		})
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, b.applyTo(m))
	}

	format, err := store.EncodeSet(ctl.Format, []byte("1"), store.Clobber) // as in each cluster with users
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, b.applyTo(format))
	for _, c := range []struct {
		session, author string
		want            error
	}{
		{"own", "u@10.0.0.1", nil},
		{"moved", "u", nil},
		{"other", "eve@10.0.0.1", ErrDenied},
		{"longer", "uu@10.0.0.1", ErrDenied},
		{"admin", "10.0.0.1", ErrDenied},
	} {
		path := ctl.Sessions + "/" + c.session
		began(path, c.author)
		for _, step := range []store.Step{
			{Kind: store.Del, Path: path},
			{Kind: store.Set, Path: path},
			{Kind: store.Set, Path: ctl.SessionLease(c.session)},
		} {
			step.Rev = store.Clobber
			m, err := store.EncodeStep(&step)
			assert.Equal(t, nil, err)
			assert.Equal(t, c.want, NewGuardedWrite(l).Decide(b.st.View(), m), c.session, step)
		}
	}
	m, err := store.EncodeSet(ctl.Sessions+"/new", nil, store.Missing)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, NewGuardedWrite(l).Decide(b.st.View(), m))
}

func TestUserMayOnlyCreateDeletionMarks(t *testing.T) {
	u := newTable(t).login("read /**\nwrite /a/**\nwrite /b/app*\nwrite /c/d/**").User()
	for dir, want := range map[string]bool{
		"/a": true, "/a/x": true, "/b": true, "/c/d": true,
		"/": false, "/c": false, "/other": false, "/a/-": false, "a": false, ctl.Links + "/a": false,
	} {
		for _, value := range []string{"", ctl.NoDeletion} {
			s := store.Step{Kind: store.Set, Path: ctl.DeletionMark(dir), Value: []byte(value)}
			assert.Equal(t, want, u.mayStep(&s), dir)
		}
	}

	mark := ctl.DeletionMark("/a")
	for _, s := range []store.Step{
		{Kind: store.Set, Path: mark, Rev: store.Clobber},
		{Kind: store.Set, Path: mark, Rev: 5},
		{Kind: store.Set, Path: mark, Value: []byte("other")},
		{Kind: store.Set, Path: ctl.Deletions + "/a/x"},
		{Kind: store.Del, Path: mark},
		{Kind: store.Check, Path: mark},
	} {
		assert.T(t, !u.mayStep(&s), s)
	}
}
