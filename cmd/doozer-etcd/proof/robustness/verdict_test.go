package robustness

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// errNoVerdict marks a run that has neither passed nor found an error.
var errNoVerdict = errors.New("no verdict")

// searchTime limits the search for an order of the operations. Its effort can double with each
// write whose outcome is unknown.
const searchTime = time.Minute

// checking lets one validation run at a time: the checker has its deadline in a global variable.
var checking sync.Mutex

// validate gives the renumbered history to the checker, which explains its findings in log.
func (h *history) validate(log io.Writer) error {
	reports, err := renumber(h.reports, h.changes)
	if err != nil {
		return err
	}

	checking.Lock()
	defer checking.Unlock()
	lines := zapcore.NewConsoleEncoder(zap.NewDevelopmentEncoderConfig())
	result := validate.ValidateAndReturnVisualize(zap.New(zapcore.NewCore(lines, zapcore.AddSync(log), zap.InfoLevel)),
		validate.Config{ExpectRevisionUnique: h.traffic.ExpectUniqueRevision()},
		reports, persistedRequests(h.changes), searchTime)
	switch err := result.Error(); {
	case result.Linearization.Status == validate.Timeout, result.Linearization.Status == validate.DeadlineExceeded:
		return fmt.Errorf("%w: %w", errNoVerdict, err)
	case err != nil:
		return err
	case result.Watch.Status != validate.Success, result.Serializable.Status != validate.Success:
		return errors.New("the checker has skipped the watches or the reads of the past")
	}
	return nil
}

// counts says how much a history has.
type counts struct {
	answered, failed int // operations
	events, progress int // of all watches
}

func (h *history) count() (n counts) {
	for _, r := range h.reports {
		for _, op := range r.KeyValue {
			if op.Output.(model.MaybeEtcdResponse).Error == "" {
				n.answered++
			} else {
				n.failed++
			}
		}
		n.events += r.WatchEventCount()
		for _, w := range r.Watch {
			for _, a := range w.Responses {
				if a.IsProgressNotify {
					n.progress++
				}
			}
		}
	}
	return n
}

// isEnough reports whether a pass says something.
func (n counts) isEnough() bool { return n.answered >= 250 && n.events >= 400 && n.progress >= 1 }

func (n counts) String() string {
	return fmt.Sprintf("%d operations answered, %d failed, %d events, %d progress reports",
		n.answered, n.failed, n.events, n.progress)
}

// compactsAt reports whether a client has asked for a compaction at a revision.
func (h *history) compactsAt(rev int64) bool {
	for _, r := range h.reports {
		for _, op := range r.KeyValue {
			if q := op.Input.(model.EtcdRequest); q.Type == model.Compact && q.Compact.Revision == rev {
				return true
			}
		}
	}
	return false
}

// judge returns nil if a run has passed. recorded is the error of its recording.
func (h *history) judge(recorded error, log io.Writer) error {
	if late, ok := errors.AsType[compactedError](recorded); ok && h.compactsAt(late.rev) {
		return fmt.Errorf("%w: %w", errNoVerdict, recorded) // etcd ends a slow watch, too
	}
	if recorded != nil {
		return recorded
	}
	if err := h.validate(log); err != nil {
		return err
	}
	if !h.count().isEnough() {
		return fmt.Errorf("%w: too little was recorded", errNoVerdict)
	}
	return nil
}

// save writes the history to a folder, with the revisions of Doozer. The clients' reports have the
// checker's format.
func (h *history) save(dir string) error {
	saved, err := report.NewTestReport(zap.NewNop(), filepath.Join(dir, "clients"), nil, nil)
	if err != nil {
		return err
	}
	saved.SetClientReports(h.reports)
	changes, err := json.MarshalIndent(h.changes, "", " ")
	return errors.Join(err, saved.SaveEtcdData(), os.WriteFile(filepath.Join(dir, "witness.json"), changes, 0o666))
}
