package nodesim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer"
)

// This file tests what the operator's commands say before they change anything.

// missWrite leaves only a running. It has the file /shared, and lacks /missed.
func (r *rivals) missWrite() {
	_, err := r.write("/shared", "")
	r.must(err)
	r.doSteps(seconds(3), allowLoss.on("abc"), cutPower.on("a"), seconds(3))
	_, err = r.write("/missed", "")
	r.must(err)
	r.doSteps(seconds(3), cutPower.on("bc"+backupHost), start.on("a"), seconds(10))
}

// expectMissed declines the plan of a command, which has to list /missed as the only write.
func (r *rivals) expectMissed(h *host, command func(context.Context, peer.Config, func(string) (bool, error)) error) {
	var plan string
	err := h.runCommand("plan", func(ctx context.Context, cfg peer.Config) error {
		return command(ctx, cfg, func(text string) (bool, error) {
			plan = text
			return false, nil
		})
	})
	r.expect(errors.Is(err, peer.ErrDeclined), fmt.Sprint("the command has no plan: ", err))
	r.expect(strings.Contains(plan, " set /missed"), "the plan hides a lost write: "+plan)
	r.expect(strings.Count(plan, " set /") == 1, "the plan lists more than is lost: "+plan)
}

// fetchJournal copies the journal of a host to a folder on the disk of ctx.
func (r *rivals) fetchJournal(ctx context.Context, from *host, dir string) {
	p := from.startCommand("tar")
	defer p.kill()
	source, target := journal.DiskOf(p.ctx).FS(), journal.DiskOf(ctx).FS()
	entries, err := source.ReadDir(journalDir)
	r.must(err)
	r.must(target.MkdirAll(dir, 0o700))
	for _, entry := range entries {
		content, err := source.ReadFile(filepath.Join(journalDir, entry.Name()))
		r.must(err)
		f, err := target.OpenFile(filepath.Join(dir, entry.Name()), os.O_WRONLY|os.O_CREATE, 0o600)
		r.must(err)
		_, err = f.Write(content)
		r.must(errors.Join(err, f.Close()))
	}
}

func TestForcedQuorumListsWritesOfBackup(t *testing.T) {
	withRivals(t, func(r *rivals) {
		r.missWrite()
		r.expectMissed(r.hosts['a'], func(ctx context.Context, cfg peer.Config, confirm func(string) (bool, error)) error {
			r.fetchJournal(ctx, r.hosts[rune(backupHost[0])], "/backup")
			return peer.Force{Confirm: confirm, UsualBackup: "/backup"}.Run(ctx, cfg)
		})
	})
}

func TestFollowListsItsWrites(t *testing.T) {
	withRivals(t, func(r *rivals) {
		r.missWrite()
		r.doSteps(supersede.on("a"), start.on("b"), expectDecision.on("b"))
		id, _ := r.hosts['a'].tree.Load().View().Get(ctl.ID)
		r.expectMissed(r.hosts['b'], func(ctx context.Context, cfg peer.Config, confirm func(string) (bool, error)) error {
			return peer.Follow(ctx, cfg, string(id), confirm)
		})
	})
}

// The drill has a member's disk and address, and can reach the other members.
func TestDrillLeavesClusterAlone(t *testing.T) {
	withRivals(t, func(r *rivals) {
		a := r.hosts['a']
		r.doSteps(allowSplit.on("abc"), cutPower.on("a"), seconds(3))
		a.drill.Store(true)
		r.doSteps(start.on("a"), seconds(10))
		r.expect(r.expectNoService(a) == nil, "the drill has joined the real cluster")
		r.expect(a.forceQuorum(true, r.confirm) != nil, "a drill supersedes the real cluster")
		r.must(a.forceQuorum(false, r.confirm))
		r.doSteps(sleep(meetingTime), expectServing.on("bc"))
	})
}
