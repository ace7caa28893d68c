package dnsserver

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/store"
)

const (
	// After an update of the zone, followZone sleeps restFactor times as long as the update took. That
	// limits updates to a quarter of one processor's time.
	restFactor = 3
	minRest    = 10 * time.Millisecond

	changesAtOnce = 1024
	// rulesEvery is how often to check for changed permissions of the DNS user while the journals stall.
	rulesEvery = 100 * time.Millisecond
)

// warner logs a warning that any client of the cluster can cause, so it should be rate-limited.
type warner = func(msg string, args ...any)

// Follow answers for the services in a store until ctx ends. After that the server continues with the
// latest zone, until Follow is called for another store. In the durable mode, the answers show only
// durable changes, as other reads do. disks may be nil.
func (s *Server) Follow(ctx context.Context, st *store.Store, disks *durable.Tracker, warn warner) {
	s.following.Lock()
	defer s.following.Unlock()
	for ctx.Err() == nil {
		s.followZone(ctx, st, disks, warn)
	}
}

// followZone builds a zone, and keeps it up to date until ctx ends, the rules of the user change,
// the cluster's phase changes, or the store no longer has the next change.
func (s *Server) followZone(ctx context.Context, st *store.Store, disks *durable.Tracker, warn warner) {
	// If the node cannot show a durable state, the present one is better than no answer.
	first, _ := api.LocalView(disks, st.View(), s.dir)
	changes, err := st.Watch(s.files, first.Applied()+1)
	if err != nil {
		return // the revision was compacted meanwhile; Follow tries again
	}
	defer changes.Close()

	// replaced signals a change of the user's rules, or of any group. With Config.UntilUsers it
	// signals a change of any user, or of ctl.HadUsers. Otherwise its channels are nil and never ready.
	var replaced [2]<-chan struct{}
	if s.user != "" {
		for i, name := range []string{s.user, ctl.GroupMark + "*"} { // watch all groups: the user may be in any
			rules, _ := st.Watch(store.MustCompileGlob(rights.FilePath(name)), 0)
			defer rules.Close()
			replaced[i] = rules.Ready()
		}
		if rights.UserIn(st.View(), s.user) == rights.Nobody() {
			s.log.Warn("DNS shows no services: the user of dns-user, or one of its groups, is missing or invalid",
				"user", strings.SplitN(s.user, ":", 2)[0]) // omit a secret that was given by mistake
		}
	}
	if s.closes {
		users, _ := st.Watch(store.MustCompileGlob(rights.FilePath("*")), 0)
		defer users.Close()
		replaced[0] = users.Ready()
		record, _ := st.Watch(store.MustCompileGlob(ctl.HadUsers), 0)
		defer record.Close()
		replaced[1] = record.Ready()
		if rights.ClosesReads(st.View()) {
			warn("DNS shows no services, because the cluster has or had users: set dns-user, or dns-open")
		}
	}

	phases, _ := st.Watch(store.MustCompileGlob(ctl.Begun), 0) // a watch that begins now cannot fail
	defer phases.Close()
	begun, _ := st.View().Get(ctl.Begun)

	began := time.Now()
	shown := s.visible(ctx, first, st.View())
	z := newZone(s.domains, shown.Applied(), services.Files(shown, s.dir))
	if shown.GaveUp() {
		return
	}

	s.noteRelisting(ctx, z, st, first, begun)
	s.publish(z, warn)
	for wait.Sleep(ctx, max(minRest, restFactor*time.Since(began))) {
		select {
		case <-ctx.Done():
			return
		case <-replaced[0]:
			return
		case <-replaced[1]:
			return
		case <-phases.Ready():
			return
		case <-changes.Ready():
		}
		changed, err := s.takeChanged(changes)
		if err != nil {
			return // Follow rebuilds the zone, with the missed changes
		}
		v := st.View()
		if !awaitDurable(ctx, disks, disks.NeededFor(v, s.dir), replaced) {
			return
		}
		began = time.Now()
		s.update(ctx, z, v, changed, warn)
	}
}

// noteRelisting marks a new zone as incomplete if begun, the content of ctl.Begun, says so. built is
// the view from which the zone was built.
func (s *Server) noteRelisting(ctx context.Context, z *zone, st *store.Store, built store.View, begun []byte) {
	if !services.IsRelisting(begun) {
		return
	}
	record, _ := ctl.ParseBegun(begun)
	founded, err := st.At(record.First)
	if err != nil { // the history no longer reaches back that far
		founded = built
	}
	z.markIncomplete(record.First, services.Files(s.visible(ctx, founded, st.View()), s.dir), s.zone.Load())
}

// awaitDurable waits until clients may see a revision. It returns false if ctx ends first, or the rules
// of the user change: new rules must apply at once.
func awaitDurable(ctx context.Context, disks *durable.Tracker, rev int64, replaced [2]<-chan struct{}) bool {
	for rev > 0 {
		limited, cancel := context.WithTimeout(ctx, rulesEvery)
		err := disks.AwaitByDefault(limited, rev)
		cancel()
		if err == nil {
			break
		}
		if ctx.Err() != nil || len(replaced[0])+len(replaced[1]) > 0 {
			return false
		}
	}
	return true
}

// takeChanged takes all changes from a watch, and returns the directories of the services that have
// changed.
func (s *Server) takeChanged(changes *store.Watch) (dirs map[string]bool, err error) {
	dirs = make(map[string]bool)
	for events := []store.Event(nil); ; {
		clear(events)
		if events, err = changes.Next(events[:0], changesAtOnce); err != nil || len(events) == 0 {
			return dirs, err
		}
		for i := range events {
			dir, _, _ := strings.Cut(events[i].Path[len(s.dir)+1:], "/")
			dirs[dir] = true
		}
	}
}

// update replaces the services of a zone whose directories have changed.
func (s *Server) update(ctx context.Context, z *zone, v store.View, changed map[string]bool, warn warner) {
	dirsOf := make(map[string][]string)
	for dir := range changed {
		name := strings.ToLower(dir)
		dirsOf[name] = append(dirsOf[name], dir)
	}

	shown := s.visible(ctx, v, v)
	for name, dirs := range dirsOf {
		if before := z.service(name); before != nil {
			dirs = append(dirs, before.dirs...)
		}
		slices.Sort(dirs)
		var files []services.File
		for _, dir := range slices.Compact(dirs) {
			files = slices.AppendSeq(files, services.FilesOf(shown, s.dir, dir))
		}
		now := newService(z.origin, name, files)
		if shown.GaveUp() {
			return
		}
		s.warnIgnored(z.replaceService(v.Applied(), now), now, warn)
	}
}

// visible returns the part of the tree v that DNS may show. It reads the user's permissions from the
// view rules, which may be newer than v.
func (s *Server) visible(ctx context.Context, v, rules store.View) visible.View {
	if s.closes && rights.ClosesReads(rules) {
		return visible.New(ctx, v, rights.Nobody())
	}
	if s.user == "" {
		return visible.New(ctx, v, nil)
	}
	return visible.New(ctx, v, rights.UserIn(rules, s.user))
}

// publish replaces the zone, and logs the instances that have become unusable.
func (s *Server) publish(z *zone, warn warner) {
	before := s.zone.Swap(z)
	for name, now := range z.services {
		var old *service
		if before != nil {
			old = before.service(name)
		}
		s.warnIgnored(old, now, warn)
	}
}

// warnIgnored logs the instances of a service that have become unusable. before is nil if there was
// no such service.
func (s *Server) warnIgnored(before, now *service, warn warner) {
	for file, err := range now.ignored {
		if before == nil || before.ignored[file] == nil {
			warn("DNS has no records for an instance", "file", s.dir+"/"+file.service+"/"+file.id, "why", err)
		}
	}
}
