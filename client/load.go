package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"strings"
)

// Loaded is the result of [Load] or [Follow]: the files of a directory as a value, as of one
// revision.
type Loaded[T any] struct {
	Value T
	Rev   int64
}

// Load reads the files below a directory into a T, which must be a struct, map or slice.
//
//	type Config struct {
//		Addr    string                                 // /app/addr
//		Timeout time.Duration `doozer:"wait,required"` // /app/wait, such as "1.5s"
//		DB      struct{ Host string; Port int }        // /app/db/host, /app/db/port
//		Limits  map[string]int                         // /app/limits/<key>
//		Hosts   []string                               // /app/hosts/<name>, in the order of the names
//	}
//	cfg, err := client.Load(ctx, c, "/app", Config{Addr: "127.0.0.1:80"})
//
// # Fields
//
// A field is read from the file or directory with its name in lower case, or with the name in its
// tag ("-" skips the field). A field without a name in that tag also accepts the name in its tag json, and
// any spelling that differs in case, "_" and "-": MaxConns reads maxconns, or else max_conns or max-conns.
// Two such other names are an error. Unexported fields are ignored, as in encoding/json.
//
// If there is no file, the field keeps its value from def, or is an error if its tag says required. Files
// without a field are ignored. The fields of an embedded struct without a tag belong to the outer struct.
//
// # Values
//
// Strings, numbers, booleans and durations use Go's syntax, with these differences. A number such
// as 0100 is an error, because it could mean 64 or 100. An fs.FileMode is octal, as in 0644. A
// duration can have days, as in 30d. Types that implement encoding.TextUnmarshaler, such as
// time.Time, read themselves. A byte order mark and one newline (LF, CR LF or CR) at the end of a
// file are ignored, except for a []byte, which gets the file unchanged.
//
// A map has an entry for each name in a directory, and a slice (other than []byte) an element.
// Names that are all numbers are ordered as numbers, others in byte order. Two names for the same
// key of a map, such as 1 and 01, are an error.
//
// The result uses new memory. Load changes neither def nor earlier results.
//
// # Errors
//
// For each file with unexpected content there is a [DecodeError], and Load joins them. A file at
// dir itself is such an error too. If dir does not exist, it counts as an empty directory.
func Load[T any](ctx context.Context, c *Client, dir string, def T) (Loaded[T], error) {
	glob, err := loadGlob[T](dir)
	if err != nil {
		return Loaded[T]{Value: def}, err
	}
	view, err := c.readAll(ctx, selection{glob: glob}, 0, isTooLate)
	if err == nil {
		view, err = c.withFileAt(ctx, view, dir)
	}
	if err != nil {
		return Loaded[T]{Value: def}, fmt.Errorf("load %s: %w", dir, err)
	}
	return decodeView(view, dir, Loaded[T]{Value: def}, def)
}

// Follow returns the same as [Load], and again after each change, as an iterator. The changes of a
// transaction appear together. If there are several changes while the loop is busy, the loop gets
// only the result. To validate the values too, or to start during an outage, use [Decode].
//
// Bad content does not end the iterator. The loop gets the last good value (or def with revision 0)
// and an error that contains a *[DecodeError]. Follow looks for a file at dir itself only when it is
// about to return an empty directory, as at its start: it does not watch that path.
//
// After its first result, Follow heals as a [Mirror] does: the loop waits while the nodes refuse the login
// or the directory. The iterator ends with an error if its start fails, if ctx or the client ends, or
// after Config.GiveUp without a node.
//
//	for cfg, err := range client.Follow(ctx, c, "/app", Config{}) {
//		if _, bad := errors.AsType[*client.DecodeError](err); bad {
//			log.Print("keeping the last configuration: ", err)
//			continue
//		}
//		if err != nil {
//			return err
//		}
//		use(cfg.Value)
//	}
func Follow[T any](ctx context.Context, c *Client, dir string, def T) iter.Seq2[Loaded[T], error] {
	return func(yield func(Loaded[T], error) bool) {
		good := Loaded[T]{Value: def}
		glob, err := loadGlob[T](dir)
		if err != nil {
			yield(good, err)
			return
		}

		isFirst := true
		for mirrored, err := range c.healingViews(ctx, glob) {
			view := mirrored
			if err == nil {
				// After the start, a failed look for the file must not end the iterator.
				if withFile, failure := c.withFileAt(ctx, view, dir); failure == nil || isFirst {
					view, err = withFile, failure
				}
			}
			isFirst = false
			if err != nil {
				yield(good, fmt.Errorf("load %s: %w", dir, err))
				return
			}
			next, err := decodeView(view, dir, good, def)
			if mirrored.noteUse(err); !yield(next, err) {
				return
			}
			good = next
		}
	}
}

// Decode returns the check for a mirror of settings. The check reads the files into a T as [Load] does,
// and then calls validate, which may be nil. The mirror's glob is the directory with "/**" added.
//
//	check := client.Decode(Config{Workers: 4}, Config.Validate)
//	settings, err := client.NewCheckedMirror(ctx, c, "/app/**", check)
//	...
//	workers := settings.Value().Workers
//
// After an invalid change, the mirror keeps the last valid settings. With [Client.WithCopy], the
// program also starts while the cluster is down.
func Decode[T any](def T, validate func(T) error) MirrorCheck[T] {
	return func(ctx context.Context, view *View) (T, error) {
		m := view.mirror
		if m == nil {
			return def, errors.New("decode: the view is not from a mirror")
		}
		dir := strings.TrimSuffix(m.glob, "/**")
		if hasWildcard(dir) {
			return def, fmt.Errorf(`decode: the glob must be a directory, or one with "/**" added, not %q`, m.glob)
		}
		if _, err := loadGlob[T](dir); err != nil {
			return def, err
		}

		// Nothing would repeat the check after a failed read, so only a file that was found counts.
		if view.saved.IsZero() {
			if withFile, err := m.client.withFileAt(ctx, view, dir); err == nil {
				view = withFile
			}
		}
		loaded, err := decodeView(view, dir, Loaded[T]{Value: def}, def)
		if err == nil && validate != nil {
			err = validate(loaded.Value)
		}
		return loaded.Value, err
	}
}

// withFileAt adds the file at dir to an empty view of the files below dir, if there is one.
func (c *Client) withFileAt(ctx context.Context, view *View, dir string) (*View, error) {
	dir = strings.TrimSuffix(dir, "/")
	if dir == "" || view.Len() > 0 || view.rev == 0 {
		return view, nil
	}
	value, rev, err := c.Get(ctx, dir, view.readOption())
	switch {
	case errors.Is(err, ErrIsDir), errors.Is(err, ErrTooLate), err == nil && rev == Missing:
		return view, nil
	case err != nil:
		return nil, err
	}
	return &View{rev: view.rev, files: newFileList(&File{Path: dir, Value: value, Rev: rev})}, nil
}

// decodeView decodes a view into a T. If that fails, it returns the last good value.
func decodeView[T any](view *View, dir string, good Loaded[T], def T) (Loaded[T], error) {
	value := def
	if err := decode(view, dir, &value); err != nil {
		return good, fmt.Errorf("load %s: %w", dir, err)
	}
	return Loaded[T]{Value: value, Rev: view.rev}, nil
}

// loadGlob returns the glob for the files below dir, or an error if files cannot be decoded into a
// T.
func loadGlob[T any](dir string) (string, error) {
	t := reflect.TypeFor[T]()
	if !isDir(t) {
		return "", fmt.Errorf("load %s: the type %s cannot hold the files of a directory: make it a field of a struct", dir, t)
	}
	if err := checkType(t, make(map[reflect.Type]bool)); err != nil {
		return "", fmt.Errorf("load %s: %s: %w", dir, t, err)
	}
	if strings.ContainsAny(dir, "*?") {
		return "", fmt.Errorf("load %s: %w", dir, ErrBadPath)
	}
	return strings.TrimSuffix(dir, "/") + "/**", nil
}
