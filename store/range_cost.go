package store

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ha/doozer/internal/ctl"
)

// A step with a range has a few bytes, and can make every node read a million files in its loop. This file
// estimates that work, and limits it for one transaction. Only the node that accepts a write asks, so
// releases can differ in these limits. Apply takes every transaction.

const (
	// MaxRangeFiles is how many files the ranges of a transaction may have together, in addition to
	// rangePasses times those of the largest one. So no directory is too large to be checked and deleted.
	MaxRangeFiles = 2_000_000
	rangePasses   = 4

	// MaxRangeSearches is how many searches of a B-tree may be necessary to find the ranges of a
	// transaction. An ordinary range takes one for each depth that it has files at.
	MaxRangeSearches = 16_384

	// comparedPerFile is how many bytes of values take as long to compare as one more file.
	comparedPerFile = 256
)

// ErrRanges refuses a transaction whose ranges would hold up the nodes.
var ErrRanges = errors.New("the ranges of the transaction take too long")

var errRangeSearches = fmt.Errorf("%w: finding them takes more than %d searches: use fewer ranges, or shorter bounds",
	ErrRanges, MaxRangeSearches)

// The writes that are open with a transaction can fill its ranges after the estimate. So each range and
// each separator beyond the usual number has a cost even in an empty tree, and few such transactions are
// open at a time.
const (
	usualScans      = 4
	scanCost        = 64 << 10
	usualSeparators = 16
	separatorCost   = MaxNames * EntryWeight
)

// RangeCost returns what the ranges of a mutation cost in addition to its length, in bytes, as ExtraCost
// does for its other steps. That is mainly EntryWeight for each file. The error wraps ErrRanges.
func (s *Store) RangeCost(mutation []byte) (cost int, err error) {
	e := rangeEstimate{tree: &s.now.Load().tree}
	_ = eachStep(mutation, func(o op, _ []byte) error {
		if o.rec.kind() < kindCompareRange {
			return nil
		}
		if step, ok := o.toStep(); ok && !e.addStep(&step) {
			return errFound
		}
		return nil
	})

	switch most := MaxRangeFiles + rangePasses*e.largest; {
	case e.searches > MaxRangeSearches:
		return 0, errRangeSearches
	case e.reads > most:
		return 0, fmt.Errorf("%w: they have %d files together, and may have %d: use fewer or smaller ranges",
			ErrRanges, e.reads, most)
	}
	unusual := scanCost*max(e.scans-usualScans, 0) + separatorCost*max(e.separators-usualSeparators, 0)
	return EntryWeight*(e.files+e.searches) + unusual, nil
}

// rangeEstimate adds up the work for the ranges of a transaction.
type rangeEstimate struct {
	tree       *tree
	files      int // the files in all ranges
	scans      int // the steps that may read each file of their range
	reads      int // the files that these steps read; a long comparison of a value counts as several
	largest    int // the most reads of one step
	separators int // see Range.separators
	searches   int
}

// addStep adds a step with a range. It returns false, without further searches, once there are too many.
func (e *rangeEstimate) addStep(s *Step) bool {
	r := s.Range()
	separators := r.separators()
	e.separators += separators
	e.searches += 2 * separators // one to find a directory, and one for the span that it may need
	if e.searches > MaxRangeSearches {
		return false
	}

	files := e.countFiles(r)
	if s.Kind == DelRange && e.scans >= usualScans { // each deletion also reads the links that are left
		files += e.countFiles(Range{ctl.Links + strings.TrimSuffix(r.Dir, "/"), r.From, r.To})
	}
	e.files += files
	if s.Kind == DelRange || s.Of != Files {
		reads := files + int(min(int64(files)*int64(len(s.Value)), e.tree.bytes)/comparedPerFile)
		e.scans, e.reads, e.largest = e.scans+1, e.reads+reads, max(e.largest, reads)
	}
	return e.searches <= MaxRangeSearches
}

// countFiles counts the files of a range, as far as the limit on searches allows.
func (e *rangeEstimate) countFiles(r Range) int {
	files := e.tree.regionOf(r)
	spans := max(len(files.spans), 1)
	files.maxDepth = files.minDepth + max(MaxRangeSearches-e.searches, 0)/spans // one level too many
	n, levels := e.tree.countLevels(files)
	e.searches += spans * len(levels)
	return n.Files
}
