package robustness

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// checking lets one validation run at a time: the checker has its deadline in a global variable.
var checking sync.Mutex

// validate gives the renumbered history to the checker, which explains its findings in log. A search
// for an order that does not end in time is an error, too: a wrong history can look so.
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
		reports, persistedRequests(h.changes), *patience)
	model.LinearizationDeadlineTripped.Store(1) // ends a search that has timed out, and would run on
	switch err := result.Error(); {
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

func (n counts) String() string {
	return fmt.Sprintf("%d operations answered, %d failed, %d events, %d progress reports",
		n.answered, n.failed, n.events, n.progress)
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
