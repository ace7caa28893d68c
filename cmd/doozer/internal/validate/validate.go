// Package validate checks the input of doozer before a node sees it, and has the errors for input
// that is wrong. The verbs share it with the packages foreign and render.
package validate

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/store"
)

// MaxLine is the limit for a line of input. The largest value fits even if every byte is escaped.
const MaxLine = 8 * store.MaxValue

// Error says what is wrong with the input. Doozer ends with exit status 65 then.
type Error string

func (e Error) Error() string { return string(e) }

// Errorf returns an Error with a formatted text.
func Errorf(format string, args ...any) error { return Error(fmt.Sprintf(format, args...)) }

// Path returns an error if a path is invalid. The root is valid only if root is set.
func Path(path string, root bool) error {
	if path == "/" && root {
		return nil
	}
	if len(path) > store.MaxPath || strings.Count(path, "/") > store.MaxNames {
		return fmt.Errorf("%.100q: %w", path, &client.Error{
			Code:   client.ErrBadPath.Code,
			Detail: fmt.Sprintf("a path has at most %d bytes and %d names", store.MaxPath, store.MaxNames),
		})
	}
	if err := store.CheckPath(path); err != nil || path == "/" {
		return badPath(path, err)
	}
	return nil
}

// Glob compiles a glob. For an invalid one it returns client.ErrBadPath, as a node would.
func Glob(glob string) (store.Glob, error) {
	g, err := store.CompileGlob(glob)
	if err != nil {
		return g, badPath(glob, err)
	}
	return g, nil
}

// badPath returns client.ErrBadPath for a path or glob that the store has refused with the error cause.
func badPath(path string, cause error) error {
	if bad, ok := errors.AsType[*store.PathError](cause); ok {
		return fmt.Errorf("%.100q: %w: %s", path, client.ErrBadPath, bad.Why)
	}
	return fmt.Errorf("%.100q: %w", path, client.ErrBadPath)
}

// maxProblems is the number of errors that are printed.
const maxProblems = 10

// Problems collects the errors of several files. The first one decides the exit status.
type Problems struct {
	first error // wraps the first error, and has the texts of up to maxProblems errors
	count int
}

// Add adds a problem, if there is one.
func (p *Problems) Add(err error) {
	if err == nil {
		return
	}
	p.count++
	if p.count == 1 {
		p.first = err
	} else if p.count <= maxProblems {
		p.first = fmt.Errorf("%w; %v", p.first, err)
	}
}

// Err returns all problems as one error, or nil.
func (p *Problems) Err() error {
	if p.count > maxProblems {
		return fmt.Errorf("%w; and %d more", p.first, p.count-maxProblems)
	}
	return p.first
}

// AddAt is like Add, but prefixes the error with its location.
func (p *Problems) AddAt(where string, err error) {
	if err != nil {
		p.Add(fmt.Errorf("%s: %w", where, err))
	}
}
