package origin

import "context"

type authorKey struct{}

// WithAuthor returns a context for the writes of a client: see Origin.Author.
func WithAuthor(ctx context.Context, author string) context.Context {
	return context.WithValue(ctx, authorKey{}, author)
}

// AuthorIn returns the author from WithAuthor, or "".
func AuthorIn(ctx context.Context) string {
	author, _ := ctx.Value(authorKey{}).(string)
	return author
}
