package recovery

// A survivor is a node that still has its tree, while its cluster may never agree on anything
// again. Its votes count as long as it keeps its place as a member. So survivors can continue the
// cluster with all writes once a majority of the members meets. If a survivor gives up its place,
// nodes without a tree can continue the cluster with the state that it offers, and without the
// members that they do not reach.

// Witness is a node that can still be reached by a survivor: a member that has its tree, but has lost
// quorum.
type Witness struct {
	Journal string // the id of the witness's journal; "": none
	// State is the state that the witness offers. It is zero if the witness has or is copying the
	// survivor's tree.
	State State
	// Ahead says that the witness has the survivor's tree, and has applied entries that the survivor is
	// about to learn.
	Ahead bool
}

// Choice says whether a member that has lost quorum keeps its tree, or gives it up for a recovery.
type Choice uint8

// The values of Choice. A node that hears a majority also chooses KeepTree.
const (
	KeepTree Choice = iota // the others cannot continue the cluster, and clients can still read from this tree
	// AwaitMembers keeps the tree although the others could continue, because an unreachable member may
	// have the only copy of a write.
	AwaitMembers
	GiveUp // the others can continue the cluster with this tree
)

// Choose decides whether a node keeps its tree or gives it up for a recovery, when it has heard no
// majority for long, or knows that a majority of the members has ended. cluster is the id of its own
// cluster, and own is the state of its tree. The others can continue if the journals of this node and of
// the nodes that it reaches are a majority of each group.
//
// In the fast mode, a member that is not heard can have the only copy of a write. In the durable mode, a
// majority of the journals has that write, too. The newest state says which mode was on. If the newest
// state names another cluster, the node does not wait for members: its own cluster never served clients,
// or was continued already. It does not wait either if ended is set, which means that a majority of the
// members has ended.
func Choose(cluster string, own State, journal string, there []Witness, ended bool) Choice {
	newest, journals, behind := own, []string{journal}, false
	for _, w := range there {
		journals, behind = append(journals, w.Journal), behind || w.Ahead
		if w.State.Root == own.Root && w.State.Compare(newest) > 0 {
			newest = w.State
		}
	}

	switch {
	case !Suffice(own.Groups, journals):
		return KeepTree
	case ended || newest.Cluster != cluster:
		return GiveUp
	case newest.Fast:
		return AwaitMembers
	case behind: // the entries that this node lacks may change the durability mode
		return KeepTree
	}
	return GiveUp
}

// Suffice reports whether these journals are a majority of each group.
func Suffice(groups []JournalGroup, journals []string) bool {
	have := make(map[string]string)
	for _, journal := range journals {
		have[journal] = journal // a node without a journal has the id "", which hasMajority ignores
	}
	return len(groups) > 0 && !lacksMajority(groups, have) && memberJournals(groups, have).hasMajority(have)
}
