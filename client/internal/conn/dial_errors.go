package conn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto/secure"
)

// notAdmittedError is an error of Config.Admit, or of a node that has another journal than the
// client.
type notAdmittedError struct{ error }

func (e notAdmittedError) Unwrap() error { return e.error }

// secretError is the error of a handshake's login, or of Config.Admit after that login.
type secretError struct {
	error
	secret *string // the value of dialer.secret that the handshake used
}

func (e secretError) Unwrap() error { return e.error }

// deniedError is the error of a round in which most nodes refused the secret.
type deniedError struct{ error }

func (e deniedError) Unwrap() error { return e.error }

// failures joins the errors of several nodes in one line.
type failures []error

func (f failures) Error() string {
	texts := make([]string, len(f))
	for i, err := range f {
		texts[i] = err.Error()
	}
	return strings.Join(texts, "; ")
}

func (f failures) Unwrap() []error { return f }

func unreachableError(f failures) error { return fmt.Errorf("%w: %w", ErrUnreachable, f) }

// sortFailures returns the errors of a round in the order of their addresses.
func sortFailures(byAddr map[string]error) (f failures) {
	for _, addr := range slices.Sorted(maps.Keys(byAddr)) {
		f = append(f, byAddr[addr])
	}
	return f
}

// notAdmitted returns the errors for nodes that the client itself has rejected.
func (f failures) notAdmitted() (refused failures) {
	for _, err := range f {
		if _, ok := errors.AsType[notAdmittedError](err); ok {
			refused = append(refused, err)
		}
	}
	return refused
}

// roundError returns why no dial of a round succeeded. If most nodes have refused the secret, that is
// the error. Otherwise refusals by the client itself come first, then refusals by the nodes, then errors
// of connections.
func (f failures) roundError() error {
	var denied, answered failures
	for _, err := range f {
		if errors.Is(err, errs.Permission) {
			denied = append(denied, err)
		}
		if IsAnswer(err) && !IsAny(err, errs.NoQuorum, errs.Full, errs.Readonly) {
			answered = append(answered, err)
		}
	}

	switch {
	case 2*len(denied) > len(f):
		// A few refusals of the secret prove nothing about the nodes that did not answer: they may
		// come from another cluster at an old address.
		return deniedError{denied[len(denied)-1]}
	case len(f.notAdmitted()) == 0 && len(answered) > 0:
		return answered[0]
	case len(f) == 0:
		return fmt.Errorf("%w: no other node is known", ErrUnreachable)
	}
	return unreachableError(f)
}

// isBroken reports whether an attempt has failed for a cause that the next node behind the same
// address may not have. A wrong name, certificate or secret would fail there too. A load balancer that
// has chosen a dead node closes the connection, which a client with TLS sees as secure.ErrNotTLS.
func isBroken(err error) bool {
	if _, isLookup := errors.AsType[*net.DNSError](err); isLookup {
		return false
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Op == "dial" || op.Op == "read" || op.Op == "write" // other operations are TLS alerts
	}
	return IsAny(err, io.EOF, io.ErrUnexpectedEOF, ErrLost, secure.ErrNotTLS) && !IsAnswer(err)
}

func noAnswerError(addr string, limit time.Duration) error {
	return fmt.Errorf("%s: no answer within %v", addr, limit)
}

// withAnswerTimeout returns a context that ends when the node at addr takes longer than limit for one
// answer.
func withAnswerTimeout(ctx context.Context, addr string, limit time.Duration) (context.Context, context.CancelFunc) {
	return wait.WithStepLimit(ctx, limit, noAnswerError(addr, limit))
}

// dialError returns the error to report for a dial: the cause of ctx if that has ended, and otherwise
// err. A DNS error is always kept, but without a wrapped context error, so that it does not look like
// the end of the caller's context.
func dialError(ctx context.Context, err error) error {
	dns, isLookup := errors.AsType[*net.DNSError](err)
	switch {
	case err == nil:
		return nil
	case isLookup && IsAny(err, context.DeadlineExceeded, context.Canceled):
		plain := *dns
		plain.UnwrapErr = nil
		return &plain
	case isLookup:
		return err
	}
	return orCause(ctx, err)
}

// orCause returns the reason for the end of ctx, or err if ctx has not ended.
func orCause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
