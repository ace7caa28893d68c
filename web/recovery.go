package web

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/ha/doozer/internal/recoverytext"
	"github.com/ha/doozer/proto"
)

// describeRecovery returns sentences about recovery for the page.
func describeRecovery(status *proto.Status) (sentences []string) {
	lines := append([]string{recoverytext.Awaited("this node", status.Recovery)}, recoverytext.Lines(status.Recovery)...)
	for _, line := range append(lines, recoverytext.OwnJournal("this node", status.Recovery)) {
		if line != "" {
			sentences = append(sentences, strings.ToUpper(line[:1])+line[1:]+".")
		}
	}
	return sentences
}

// summarizeJournals says in a sentence how many of the members' journals are behind or silent.
func summarizeJournals(status *proto.Status) string {
	recovery := recoveryOf(status)
	late, all := len(recoverytext.Late(recovery)), len(recovery.Journals)
	switch {
	case late == 0:
		return ""
	case recoverytext.IsLate(recovery.BehindMS):
		return fmt.Sprintf(" %d of %d journals are behind or silent: a power cut loses the changes since.", late, all)
	case late == 1:
		return fmt.Sprintf(" 1 of %d journals is behind or silent.", all)
	}
	return fmt.Sprintf(" %d of %d journals are behind or silent.", late, all)
}

// recoveryOf returns a node's state of recovery. It is zero for a node that does not report it.
func recoveryOf(status *proto.Status) *proto.RecoveryStatus {
	return cmp.Or(status.Recovery, new(proto.RecoveryStatus))
}
