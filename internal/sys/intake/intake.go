// Package intake lets a server of this repository limit the memory that its client's searches take. The size of a
// result is unknown until it has arrived, so the client asks before it keeps each file.
package intake

import "context"

// Meter is asked before one search takes room for more files, or keeps more bytes of paths, values and metadata. An
// error ends the search. The goroutine that reads the connection calls it, so it must not wait.
type Meter func(files, bytes int) error

// Limit is the limit of the searches in one context.
type Limit interface {
	// NewMeter returns the Meter for a new search, or nil if that search has no limit.
	NewMeter() Meter
}

type limitKey struct{}

// With returns a context whose searches obey l.
func With(ctx context.Context, l Limit) context.Context { return context.WithValue(ctx, limitKey{}, l) }

// Of returns the Limit of a context, or nil.
func Of(ctx context.Context) Limit {
	l, _ := ctx.Value(limitKey{}).(Limit)
	return l
}
