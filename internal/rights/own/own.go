// Package own lets a tool find out its own permissions by asking the cluster. Only a question about a
// path that is denied leaves a refusal in the audit log.
package own

import (
	"context"
	"errors"
	"math"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
)

// Rights returns the rights of a client.
func Rights(ctx context.Context, c *client.Client) (proto.Rights, error) {
	st, err := c.Status(ctx)
	if err != nil {
		return "", err
	}
	return st.Rights, nil
}

// CountWritable returns how many of paths, counted from the first, a user with rules may write.
//
// Users cannot read their rules, but a node names the first denied step of a transaction. So
// CountWritable sends a dry run, whose last step is denied to every user with rules: nothing is
// proposed. That step also always fails, so nothing is written for a user that has become an
// administrator. Nodes do not log the last step as a refusal: see audit.IsDryRun. With isPreview, they
// log no refusal at all.
func CountWritable(ctx context.Context, c *client.Client, isPreview bool, paths ...string) (int, error) {
	err := tryWriting(ctx, c, isPreview, paths)
	if errors.Is(err, client.ErrPermission) {
		step, _ := client.FailedStep(err)
		return step, nil
	}
	return len(paths), err
}

// FindReadOnly returns the indexes of the files that a user with rules may not write. It sends a dry run
// (see CountWritable), and repeats it after each denied file. If isPreview is true, the node names all
// denied files at once. The error is client.ErrPermission if no rule lets the user write anything.
func FindReadOnly(ctx context.Context, c *client.Client, isPreview bool, paths ...string) (denied []int, err error) {
	for next := 0; next < len(paths); {
		err := tryWriting(ctx, c, isPreview, paths[next:])
		first, hasStep := client.FailedStep(err)
		if !hasStep || !errors.Is(err, client.ErrPermission) {
			return nil, err
		}
		denial, _ := errors.AsType[*client.Error](err)
		steps := append([]int{first}, rights.AlsoDenied(denial.Detail)...)
		for _, step := range steps {
			if step < len(paths)-next {
				denied = append(denied, next+step)
			}
		}
		next += steps[len(steps)-1] + 1
	}
	return denied, nil
}

func tryWriting(ctx context.Context, c *client.Client, isPreview bool, paths []string) error {
	t, rev := new(client.Txn), int64(client.Missing)
	if isPreview {
		rev = rights.PreviewRev
	}
	for _, path := range paths {
		t.Del(path, rev)
	}
	_, err := c.Commit(ctx, t.Check(ctl.Users, math.MaxInt64))
	return err
}

// MayRead reports whether a client may read the file at a path, which need not exist.
func MayRead(ctx context.Context, c *client.Client, path string) (bool, error) {
	_, err := c.Search(ctx, client.Search{Glob: path, NoFiles: true, AllReadable: true})
	if errors.Is(err, client.ErrPermission) {
		return false, nil
	}
	return err == nil, err
}

// MayReadAll reports whether a client may read all files below a directory, whichever there are. For the
// root directory, /ctl is ignored. Nodes log no refusal for this question.
func MayReadAll(ctx context.Context, c *client.Client, dir string, opts ...client.ReadOption) (bool, error) {
	glob := strings.TrimSuffix(dir, "/") + "/**"
	_, err := c.Search(ctx, client.Search{Glob: glob, NoFiles: true, SomeReadable: true, AllReadable: true}, opts...)
	if errors.Is(err, client.ErrPermission) {
		return false, nil
	}
	return err == nil, err
}

// MayCheckRange reports whether a user with rules may check all files below a directory in a
// transaction. It sends a dry run, which writes nothing.
func MayCheckRange(ctx context.Context, c *client.Client, dir string) (bool, error) {
	_, err := c.Commit(ctx, new(client.Txn).CheckRange(client.Range{Dir: dir}, 0, 0).Check(ctl.Users, math.MaxInt64))
	if step, ok := client.FailedStep(err); ok {
		return step > 0 || !errors.Is(err, client.ErrPermission), nil
	}
	return err == nil, err
}
