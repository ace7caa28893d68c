package client

import (
	"context"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
)

// relistingError says why a mirror has not taken the files that it has read. It matches ErrTooLate, because
// the remedy is the same: the mirror reads all files again.
type relistingError struct{}

func (relistingError) Error() string { return services.ErrRelisting.Error() }
func (relistingError) Unwrap() error { return ErrTooLate }

// readWholeView is Client.readAll, but fails if the new view lacks an instance whose server may yet register
// again: see services.IsRelisting. So the mirror keeps its files until all its instances are back, and at
// most until the cluster grants locks. A mirror that has no view yet compares with its saved copy.
func (m *Mirror) readWholeView(
	ctx context.Context, files selection, round int, again func(error) bool,
) (*View, error) {
	m.readCount++
	view, err := m.client.readAll(ctx, files, round, again)
	if err != nil || !m.heals {
		return view, err
	}
	view.readCount = m.readCount
	shown := m.View()
	if shown == nil && m.keeper == nil || shown != nil && !view.lacksInstanceOf(shown) {
		return view, nil
	}

	begun, _, err := m.client.Get(ctx, ctl.Begun, view.readOption())
	if err != nil && !conn.IsAny(err, ErrNoEnt, ErrPermission) {
		return nil, err
	}
	if services.IsRelisting(begun) && (shown != nil || m.keeper.hasInstanceBeyond(view)) {
		return nil, relistingError{}
	}
	return view, nil
}

// lacksInstanceOf reports whether an older view has an instance of a service that v lacks.
func (v *View) lacksInstanceOf(old *View) bool {
	for f := range old.All() {
		if v.lacksInstance(f.Path, f.Value) {
			return true
		}
	}
	return false
}

func (v *View) lacksInstance(path string, value []byte) bool {
	_, has := v.find(path)
	return !has && services.IsInstance(path, value)
}

// hasInstanceBeyond reports whether there is a usable saved copy with an instance that v lacks.
func (k *copyKeeper) hasInstanceBeyond(v *View) bool {
	k.fileMu.Lock()
	defer k.fileMu.Unlock()
	content, err := k.file.Read(v.root)
	if err != nil {
		return false
	}
	for f := range content.Files {
		if v.lacksInstance(f.Path, f.Value) {
			return true
		}
	}
	return false
}
