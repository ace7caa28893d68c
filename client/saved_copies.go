package client

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// copyKeepers has what the mirrors with saved copies of one client share.
type copyKeepers struct {
	addrs     []string // the addresses that a copy must match
	failsFast bool     // a start without a usable copy fails in an outage: see Config.SavedMirror

	mu sync.Mutex
	// all has the keepers of the running mirrors. The value is true until a node has returned the files.
	all map[*copyKeeper]bool
}

// addKeeper adds the keeper of a starting mirror. It returns how long other mirrors have been waiting for
// the cluster, or an error if one of them saves another glob in the same file.
func (ks *copyKeepers) addKeeper(k *copyKeeper) (waited time.Duration, _ error) {
	ks.mu.Lock()
	defer ks.mu.Unlock()
	for other, isWaiting := range ks.all {
		if other.file.Name() == k.file.Name() && other.mirror.glob != k.mirror.glob {
			return 0, fmt.Errorf("%s is already the saved copy of %s: each glob needs a file of its own",
				k.file.Name(), other.mirror.glob)
		}
		if isWaiting {
			waited = max(waited, time.Since(other.begun))
		}
	}
	if ks.all == nil {
		ks.all = make(map[*copyKeeper]bool)
	}
	ks.all[k] = true
	return waited, nil
}

// noteAnswer notes that a node has returned the files of k's mirror.
func (ks *copyKeepers) noteAnswer(k *copyKeeper) {
	ks.mu.Lock()
	defer ks.mu.Unlock()
	ks.all[k] = false
}

func (ks *copyKeepers) removeKeeper(k *copyKeeper) {
	ks.mu.Lock()
	defer ks.mu.Unlock()
	delete(ks.all, k)
}

// noteRefusedLogin tells each keeper that a node has refused the secret, even if other nodes may accept it.
func (ks *copyKeepers) noteRefusedLogin(why error) {
	refusal, _ := errors.AsType[*Error](why)
	ks.mu.Lock()
	keepers := slices.Collect(maps.Keys(ks.all))
	ks.mu.Unlock()
	for _, k := range keepers {
		k.noteRefusal(refusal.root)
	}
}
