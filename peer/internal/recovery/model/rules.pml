/* The decisions of packages recovery and lineage. The macro off takes a rule out. */

/* StateOf: without the founding record, a tree counts as the one that it continues. */
#define stateOf(t) (tree[t].phase == FOUNDED -> home(t).source : (t))
#define firstOf(t) home(stateOf(t)).began

/* State.compareRevs compares the age. State.Compare then prefers fewer groups and journals. */
#define age(t) (firstOf(t) * TREES + stateOf(t))
#define width(t) ((common(t) != journals(t)) << 12 | size[journals(t)] << 8 | journals(t))
#define isNewer(a, b) (age(a) > age(b) || age(a) == age(b) && width(a) < width(b))

/* JournalGroup.allows, allowedBy and JournalGroup.meets. */
#define allows(g, m) (subset(m, g) && (size[m] / 2 >= size[g] / 2 || off(EnoughMembers)))
#define allowedBy(c, m) (allows(tip(c).older, m) || onDisk(c) && allows(tip(c).newer, m))
#define onDisk(c) (majority(tree[cluster[c].changed].saved, tip(c).older) || off(GroupOnDisk))
#define meetsUnion(g, all) (size[all] / 2 + size[g] / 2 + 2 > size[all])
#define meets(a, b) (meetsUnion(a, a | b) && meetsUnion(b, a | b) || off(GroupsMeet))

/* savedByMajorities: the tree t is durable by the groups in the tree at. */
#define isDurable(t, at) (majorities(tree[t].saved, at) || off(DurableMajority) && tree[t].saved)

/* State.hasGoneBack, for journal 0. */
#define hasGoneBack(own, x) (own && tree[x].report && age(own) < age(tree[x].report) && !off(GoneBack))

/* State.MayLack, or an empty journal. */
#define mayLack(t) (t == NONE -> !off(EmptyLacks) : tree[t].phase == FOUNDED && home(t).lossy && !off(CopyLacks))

/* Tip.CoverageBy. The past of a cluster stands for its line. */
#define keepsKnown(own, t) (contains(t, tree[own].known) || off(KeepsKnown))
#define isCovered(own, t) (firstOf(t) == firstOf(own) && tree[t].phase != FOUNDED || \
	firstOf(t) >= firstOf(own) && keepsKnown(own, t))

/* State.yieldsToSameRestore. All restores have the same files. */
#define isUnbound(t) (tree[t].phase == UNBOUND)
#define isUnstarted(t) isUnbound(tree[t].known)
#define yields(own, t) (isUnstarted(own) && home(t).restore && (isUnbound(own) || !isUnstarted(t) || off(StaysBound)))

/* Line.Supersedes, for two clusters. A declaration has the rank of its first revision. */
#define declaredAt(c) cluster[cluster[c].declared].began
#define outranks(c, d) (declaredAt(c) > declaredAt(d))
#define stops(c, d) (outranks(c, d) || off(Declaration) && cluster[c].lossy && c != d || \
	off(LaterWins) && cluster[c].declared && cluster[c].declared != cluster[d].declared)

/* State.Supersedes, for two trees, and IsSuperseded by the mark of a host. */
#define supersedes(t, own) (outranks(tree[tree[t].known].owner, tree[own].owner))
#define isBarred(h, c) (outranks(mark[h], c) && !off(Remembers))

/* Reply.followingSuperseder. */
#define needsProof(own, t) (off(ProofAtOnce) -> supersedes(t, own) : outranks(tree[t].owner, tree[own].owner))
#define hasWrites(t, own) (contains(t, tree[own].written) || off(NoWrites))

/* Reply.MayFollow, without the command of an operator. */
#define mayFollow(own, t) (own == NONE || t == NONE || \
	(needsProof(own, t) -> hasWrites(t, own) : !supersedes(own, t) && (isCovered(own, t) || yields(own, t))))

/* Reply.joinsTooEarly, for a process that is no founding member. */
#define tooEarly(own, t) (tree[t].phase != SERVING && !isUnstarted(own) && tree[own].known > tree[t].known && \
	!off(LateWaits))

#define DECLARED 2 /* the value of force with the declaration */
#define answer(h) polls[p].state[h]

/* newestOffer, for the founder h and the answers of some hosts. It sets newest. */
inline newestOffer(sources) {
	newest = NONE;
	for (i : h .. h + hosts - 1) { /* of equal states, the founder's own comes first */
		j = (has(sources, i % hosts) && !isUnbound(answer(i % hosts)) -> answer(i % hosts) : NONE);
		for (k : 0 .. (isUnstarted(j) -> hosts - 1 : -1)) { /* State.isOvertaken */
			other = answer(k);
			j = (has(sources, k) && yields(j, other) && !mayFollow(other, j) -> NONE : j)
		}
		for (k : 0 .. (declares -> hosts - 1 : -1)) {
			j = (has(sources, k) && supersedes(answer(k), j) -> NONE : j)
		}
		newest = (j && isNewer(j, newest) -> j : newest)
	}
	newest = (newest -> newest : answer(h))
}

/*
 * Decide, for the founder h and the poll p. It sets listed to the members of a cluster that
 * continues the tree newest, or to 0. counted has the free journals, and filled those with data.
 */
inline decide() {
	if /* offersFor */
	:: answer(h) -> newest = answer(h)
	:: else -> newestOffer(polls[p].unused)
	fi;
	offers = 0;
	for (i : 0 .. hosts - 1) {
		j = answer(i);
		offers = offers | (mayFollow(newest, j) || mayFollow(j, newest)) << i
	}
	newestOffer(offers);

	above = 0; counted = 0; filled = 0;
	for (i : 0 .. hosts - 1) {
		j = (has(offers, i) -> answer(i) : NONE);
		above = (home(j).began > above -> home(j).began : above);
		above = (has(polls[p].answered, i) && declaredAt(mark[i]) > above -> declaredAt(mark[i]) : above);
		if
		:: has(offers & polls[p].unused & ~home(newest).foreign, i) && mayFollow(j, newest) &&
		   (force == DECLARED || !isBarred(i, tree[newest].owner)) &&
		   (force -> j : i > 0 || !hasGoneBack(j, newest)) ->
			counted = counted | one(i);
			filled = filled | (mayLack(j) -> 0 : one(i))
		:: else
		fi
	}

	listed = 0;
	if
	:: force -> listed = counted /* PlanForce */
	:: !force && isUnbound(newest) -> startRestored()
	:: else -> memberJournals()
	fi
}

/* The members of a recovered cluster: the union of the groups, or else the journals they share. */
inline memberJournals() {
	heard = counted & polls[p].twice;
	j = common(newest);
	if
	:: off(Majority) -> listed = counted
	:: off(OlderGroup) && majority(heard, tree[newest].newer) -> listed = tree[newest].newer
	:: off(NewerGroup) && majority(heard, tree[newest].older) -> listed = tree[newest].older
	:: off(Union) && majorities(heard, newest) -> listed = tree[newest].older
	:: majority(heard, journals(newest)) && majorities(heard, newest) ->
		listed = journals(newest) & (off(AbsentMembers) -> counted : 255)
	:: !majority(counted, journals(newest)) && majority(heard, j) &&
	   (allows(tree[newest].older, j) && allows(tree[newest].newer, j) || off(CommonAllowed)) -> listed = j
	:: else
	fi
}

/* A restored journal founds a cluster with a majority of its seeds, if no answer has other data. */
inline startRestored() {
	counted = polls[p].unused & group;
	if
	:: offers == ALL && subset(counted, polls[p].twice) && majority(counted, group) ->
		listed = counted | (off(AllSeeds) -> 0 : madeUp(size[group & ~counted]))
	:: else
	fi
}
