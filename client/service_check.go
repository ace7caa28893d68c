package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/text/redact"
)

// Defaults of a HealthCheck.
const (
	DefaultCheckInterval = 5 * time.Second
	DefaultCheckTimeout  = 3 * time.Second
	DefaultCheckFailures = 3
)

// HealthCheck finds out whether a registered service works. Fields that are 0 have their defaults.
type HealthCheck struct {
	// Run checks the service once, and returns why it does not work, or nil. ctx ends after
	// Timeout. [CheckHTTP] and [CheckTCP] return such functions. An error from [Warn] counts as a success.
	Run func(ctx context.Context) error

	Interval time.Duration // from the end of a check to the next one, at least 1 ms; shorter until the first success
	Timeout  time.Duration // a check that takes longer counts as failed
	Failures int           // how many checks must fail in a row before a healthy service is unhealthy

	// Passed says that the caller has just run the check with success. The service then starts as healthy, so it
	// takes the id from a listed predecessor without a gap.
	Passed bool

	// Changed, if set, is called whenever the service becomes healthy (nil) or unhealthy, and once
	// if it starts with Failures failed checks. It must return soon.
	Changed func(reason error)

	// NewReason, if set, is called after Changed has received a failure, whenever the service stays unhealthy for
	// another reason. It suits a log: the pause between two calls doubles from 10 s to 10 minutes. It must return soon.
	NewReason func(reason error)

	// Warned, if set, is called when the check begins to warn, and for new reasons with the pauses of NewReason.
	// It receives nil when a check passes again without a warning. It must return soon.
	Warned func(reason error)
}

// Warn marks the result of a check as a warning: the service stays listed, and has the state "warning" with
// this reason. The result is nil if reason is nil.
func Warn(reason error) error {
	if reason == nil {
		return nil
	}
	return warningError{reason}
}

// IsWarning reports whether err is from [Warn], or wraps such an error. Joined errors are a warning only if all
// of them are, so that a warning cannot hide a failure.
func IsWarning(err error) bool {
	switch err := err.(type) {
	case warningError:
		return true
	case interface{ Unwrap() error }:
		return IsWarning(err.Unwrap())
	case interface{ Unwrap() []error }:
		all := err.Unwrap()
		return len(all) > 0 && !slices.ContainsFunc(all, func(one error) bool { return !IsWarning(one) })
	}
	return false
}

// warningError is the result of Warn.
type warningError struct{ error }

func (e warningError) Unwrap() error { return e.error }

// RegisterChecked is like [Client.Register] for a service with a health check, which runs in this
// program. The file <service>/<id> exists only while the service is healthy. So a service appears
// after its first successful check, disappears after Failures failed ones, and appears again after
// the next success.
//
// While it is unhealthy, the file /ctl/unhealthy/<service>/<id> says why.
func (c *Client) RegisterChecked(
	ctx context.Context,
	service, id string,
	value []byte,
	check HealthCheck,
) (*Registration, error) {
	if check.Run == nil {
		return nil, errors.New("register: the health check has no function")
	}
	return c.register(ctx, service, id, value, check)
}

func (check HealthCheck) withDefaults() *HealthCheck {
	check.Interval = cmp.Or(max(check.Interval, 0), DefaultCheckInterval)
	check.Timeout = cmp.Or(max(check.Timeout, 0), DefaultCheckTimeout)
	check.Failures = cmp.Or(max(check.Failures, 0), DefaultCheckFailures)
	return &check
}

// Changes runs the check without a registration, for example to resign when a leader is unhealthy.
// The iterator returns what Changed would receive, and ends with ctx. Run must be set.
func (check HealthCheck) Changes(ctx context.Context) iter.Seq[error] {
	return func(yield func(error) bool) {
		check.withDefaults().repeat(ctx, func(err error, _ *serviceHealth, changed bool) bool {
			return !changed || yield(err)
		})
	}
}

const (
	notChecked = "no check has succeeded yet"
	maxReason  = 2000 // the most characters of a failure that are sent; a node keeps fewer
	// firstRecheck is the pause after the first failed check of a starting service. It doubles with each
	// further failure.
	firstRecheck   = 100 * time.Millisecond
	reasonInterval = 10 * time.Second // minimum time between updates of why a check fails or warns
)

// runChecks checks the service until the registration ends.
func (r *Registration) runChecks() {
	r.check.repeat(r.life, func(err error, h *serviceHealth, changed bool) bool {
		r.setHealth(h.reason, h.warning)
		if changed && r.check.Changed != nil {
			r.check.Changed(err)
		}
		return true
	})
}

// repeat runs the check until ctx ends, or use returns false. After each check, use receives its failure or
// nil, the resulting health, and whether to report a change.
func (check HealthCheck) repeat(ctx context.Context, use func(err error, h *serviceHealth, changed bool) bool) {
	h := serviceHealth{check: &check, healthy: check.Passed}
	runner := checkRunner{check: &check}
	var reasons *services.ReasonLog // nil unless the service was reported as unhealthy
	warnings := warningLog{report: check.Warned}
	for {
		err := runner.run(ctx)
		if ctx.Err() != nil {
			return
		}
		var warning error
		if IsWarning(err) {
			warning, err = err, nil
		}
		_, changed := h.note(err, time.Now())
		if err == nil || !h.healthy {
			h.noteWarning(warning, time.Now())
		}
		switch {
		case err == nil:
			reasons = nil
		case changed:
			reasons = new(services.ReasonLog)
			reasons.Admit(reasonText(err), time.Now())
		case reasons != nil && check.NewReason != nil && reasons.Admit(reasonText(err), time.Now()):
			check.NewReason(err)
		}
		if !use(err, &h, changed) {
			return
		}
		if err == nil {
			warnings.note(warning, time.Now())
		} else if !h.healthy {
			warnings.reasons = nil
		}
		if !retry.Sleep(ctx, h.pause()) {
			return
		}
	}
}

// warningLog decides when to call HealthCheck.Warned.
type warningLog struct {
	report  func(reason error)
	reasons *services.ReasonLog // nil unless a warning was reported, and still lasts
}

// note takes the warning of a successful check, or nil.
func (l *warningLog) note(warning error, now time.Time) {
	switch {
	case l.report == nil:
	case warning != nil:
		if l.reasons == nil {
			l.reasons = new(services.ReasonLog)
		}
		if l.reasons.Admit(reasonText(warning), now) {
			l.report(warning)
		}
	case l.reasons != nil:
		l.reasons = nil
		l.report(nil)
	}
}

func (r *Registration) setHealth(unhealthy, warning string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if unhealthy != r.unhealthy || warning != r.warning {
		r.unhealthy, r.warning = unhealthy, warning
		notify(r.wished)
	}
}

// serviceHealth decides by the results of checks whether a service is healthy.
type serviceHealth struct {
	check    *HealthCheck
	began    bool // a check has succeeded
	healthy  bool
	failures int // the number of consecutive failed checks

	reason   string    // why the service is unhealthy
	reasonAt time.Time // when reason was last changed

	warning   string    // why the latest successful check of a healthy service has warned, or ""
	warningAt time.Time // when warning was last changed
}

// note takes the result of a check. It returns why the service is unhealthy, or "", and whether to
// report a change: see HealthCheck.Changed.
func (h *serviceHealth) note(err error, now time.Time) (reason string, changed bool) {
	if err == nil {
		changed = !h.healthy || !h.began
		h.began, h.healthy, h.failures, h.reason = true, true, 0, ""
		return "", changed
	}

	h.failures++
	if h.healthy && h.failures < h.check.Failures {
		return "", false
	}

	changed = h.healthy || !h.began && h.failures == h.check.Failures
	h.healthy = false
	if text := reasonText(err); changed || h.reason == "" || text != h.reason && now.Sub(h.reasonAt) >= reasonInterval {
		h.reason, h.reasonAt = text, now
	}
	return h.reason, changed
}

// noteWarning takes the warning of a check, or nil. Its text changes as rarely as the reason of a failure.
func (h *serviceHealth) noteWarning(warning error, now time.Time) {
	if warning == nil {
		h.warning = ""
	} else if text := reasonText(warning); h.warning == "" || text != h.warning && now.Sub(h.warningAt) >= reasonInterval {
		h.warning, h.warningAt = text, now
	}
}

// pause returns the time until the next check.
func (h *serviceHealth) pause() time.Duration {
	if h.began || h.check.Passed || h.failures > 16 {
		return h.check.Interval
	}
	return min(h.check.Interval, firstRecheck<<(h.failures-1))
}

// checkRunner runs one check at a time.
type checkRunner struct {
	check *HealthCheck
	late  chan error // gets the result of a check that did not return in time; nil if there is none
}

// run returns the result of a check. It does not wait for a function that ignores the end of its
// context. Until that one returns, all further checks fail.
func (c *checkRunner) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.check.Timeout)
	defer cancel()
	timeout := fmt.Errorf("no result within %v", c.check.Timeout)
	if c.late != nil {
		select {
		case <-c.late:
			c.late = nil
		case <-ctx.Done():
			return timeout
		}
	}

	result := make(chan error, 1)
	go func() { result <- c.check.Run(ctx) }()
	select {
	case err := <-result:
		if err != nil && ctx.Err() != nil {
			return timeout
		}
		return err
	case <-ctx.Done():
		c.late = result
		return timeout
	}
}

// reasonText returns the text of a failed check without secrets. It is never empty.
func reasonText(err error) string {
	return fmt.Sprintf("%.*s", maxReason, cmp.Or(redact.Message(err.Error()), "the check failed without a message"))
}
