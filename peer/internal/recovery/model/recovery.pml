/* The properties and the steps of the model. doc.go says what it leaves out. */

#include "instance.pml"
#include "state.pml"
#include "rules.pml"

/* ---- Properties ---- */

hidden byte holdsOneServes, holdsOneQuorum, holdsLossless, holdsOver, holdsFollows, holdsKept, holdsUnreached;
hidden byte holdsStopped, holdsSpared, holdsWritten;
#define require(property, condition) holds##property = !checked(property) || (condition); assert(holds##property)

inline checkProperties() {
	/* Once a cluster serves, no cluster that served before it has a quorum. */
	for (i : 1 .. clusters) {
		require(OneServes, i == latest || !serves(i) || !quorum(i))
	}

	/* At most one cluster has a quorum, whether it serves or not. */
	k = 0;
	for (i : 1 .. clusters) {
		k = k + quorum(i)
	}
	require(OneQuorum, k <= 1);

	/* The cluster that serves has each acknowledged write, unless its loss was announced. */
	require(Lossless, subset(acknowledged, cluster[latest].past | announced));

	k = cluster[latest].last;
	for (i : 0 .. hosts - 1) {
		/* A node that has met a declared cluster never runs in a cluster that this one supersedes. */
		require(Stopped, node[i] == NONE || !outranks(mark[i], node[i]));

		/* No journal needs a person to follow the cluster that serves. */
		j = offer(i);
		require(Follows, !quorum(latest) || mayFollow(j, k))
	}
}

/* The tree that h has saved has all that its earlier trees showed to be durable. */
inline checkKept() {
	require(Kept, contains(disk[h], knew[h]));
	j = (checked(Kept) && !isUnstarted(disk[h]) -> tree[disk[h]].known : NONE);
	knew[h] = (knew[h] > j -> knew[h] : j)
}

/* A model that does nothing has all these properties. So each goal has to fail this assertion. */
inline checkGoal() {
	k = cluster[latest].last;
	j = disk[hosts - 1];
	holdsUnreached = !(latest > 1 && (
		goal == AllFollow && tree[k].saved == ALL ||
		goal == Resumed && latest == 3 && cluster[2].begun && !serves(2) && !cluster[3].lossy ||
		goal == CommonServe && cluster[latest].members == common(k) && common(k) != journals(k) ||
		goal == Replaced && journals(k) == target ||
		goal == Restored && restored == ALL && disk[0] == k && disk[1] == k && j == k ||
		goal == Returned && mark[hosts - 1] && j == k && !contains(k, cluster[1].durable) ||
		goal == Reversed && mark[hosts - 1] == 2 && latest == 3 && outranks(3, 2) && j == k &&
			!contains(cluster[2].last, tree[k].written) ||
		goal == StoodIn && latest == 2 && node[0] == 3 && quorum(2) ||
		goal == Refused && !mayFollow(j, k)));
	assert(holdsUnreached)
}

/* ---- A cluster ---- */

/* Any node may acknowledge a write, by the groups in its tree, however far it lags. */
inline acknowledge(c) {
	for (i : 1 .. trees) {
		if
		:: tree[i].owner == c ->
			cluster[c].durable = (i > cluster[c].durable && isDurable(i, cluster[c].last) -> i : cluster[c].durable);
			for (j : i .. trees) {
				acknowledged = acknowledged |
					(tree[i].phase == SERVING && tree[j].owner == c && isDurable(i, j) -> one(i) : 0)
			}
		:: else
		fi
	}
}

/* The latest tree gets the reports of the journals. */
inline logReports(c) {
	tip(c).known = cluster[c].durable;
	for (i : 1 .. trees) {
		tip(c).report = (rollbacks && tree[i].owner == c && tree[i].phase != FOUNDED && has(tree[i].saved, 0) ->
			i : tip(c).report)
	}
}

inline setGroups(c, a, b) {
	j = a; k = b;
	append(c, cluster[c].last);
	tip(c).older = j; tip(c).newer = k;
	cluster[c].changed = trees;
	nChanges++;
	printf("cluster %d: tree %d has the groups %d, %d\n", c, trees, j, k)
}

#define isJoint(c) (tip(c).older != tip(c).newer)
#define mayChange(c) (serves(c) && nChanges < changes)
#define mayCommit(c) (quorum(c) && (!serves(c) || nWrites < writes || changes))
#define mayKeep(c, g) (mayChange(c) && isJoint(c) && (allows(g, cluster[c].members) || off(GroupInUse)))

/* NextStep, and the writes of clients. The cluster c has a quorum. */
inline commit() {
	if
	:: d_step {
		tip(c).phase == FOUNDED && (cluster[c].durable || off(TreeDurable)) ->
		append(c, cluster[c].last);
		tip(c).phase = RECORDED;
		printf("cluster %d: tree %d has the founding record\n", c, trees)
	}
	:: d_step {
		tip(c).phase == RECORDED && (cluster[c].durable == cluster[c].last || off(RecordDurable)) ->
		append(c, cluster[c].last);
		tip(c).phase = SERVING;
		logReports(c);
		latest = c;
		announced = announced | (cluster[c].lossy -> (one(trees) - 1) & ~cluster[c].past : 0);
		printf("cluster %d: tree %d serves\n", c, trees)
	}
	:: serves(c) && nWrites < writes ->
		d_step { append(c, cluster[c].last); nWrites++ }
		if /* the other entries are those of the nodes, such as heartbeats */
		:: d_step { declares -> tip(c).written = trees; byClients = byClients | one(trees) }
		:: skip
		fi;
		if
		:: d_step { logReports(c); skip }
		:: skip
		fi;
		printf("cluster %d: tree %d has a write, and knows that %d is durable\n", c, trees, tip(c).known)
	:: d_step { mayKeep(c, tip(c).newer) && onDisk(c) -> setGroups(c, tip(c).newer, tip(c).newer) }
	:: d_step { mayKeep(c, tip(c).older) -> setGroups(c, tip(c).older, tip(c).older) }
	:: d_step {
		mayChange(c) && isJoint(c) && cluster[c].members == journals(cluster[c].last) ->
		setGroups(c, cluster[c].members, cluster[c].members)
	}
	:: serves(c) && changes ->
		if
		:: target -> set = target
		:: target -> set = group
		:: else -> choose(set, 1, ALL)
		fi;
		if
		:: d_step {
			mayChange(c) && !isJoint(c) && set != tip(c).older && meets(tip(c).older, set) ->
			setGroups(c, tip(c).older, set)
		}
		:: allowedBy(c, set) -> cluster[c].members = set; printf("cluster %d has the members %d\n", c, set)
		:: else
		fi
	:: else
	fi;
	d_step { acknowledge(c); skip }
}

/* ---- A host ---- */

#define registers(c) (quorum(c) || off(Registered) && cluster[c].nodes)

inline takeTree() {
	become(h, c);
	cluster[c].begun = cluster[c].begun || quorum(c);
	printf("host %d joins cluster %d\n", h, c)
}

/* A founding member takes the tree. Any other process needs a quorum, which registers it. */
inline join() {
	j = offer(h); k = cluster[c].last;
	if
	:: isBarred(h, c) /* a d_step takes the first option that it can */
	:: node[h] == NONE && (has(cluster[c].founders, h) || quorum(c) && !tooEarly(j, k)) && mayFollow(j, k) -> takeTree()
	:: off(OneTree) && has(cluster[c].founders, h) && mayFollow(j, k) -> takeTree()
	:: registers(c) && !tooEarly(disk[h], k) && mayFollow(disk[h], k) -> become(h, NONE); takeTree()
	:: else
	fi
}

/* The node on h meets a node of the cluster c, which supersedes its own. */
inline meet() {
	/* The cluster with the latest declaration goes on. Without any declaration, all do. */
	k = 0;
	for (i : 1 .. clusters) {
		k = k || outranks(i, clusterOf(h))
	}
	require(Spared, k);

	become(h, NONE);
	mark[h] = cluster[c].declared;
	printf("host %d stops for cluster %d\n", h, c)
}

/* The journal syncs the tree of its node, and reports that. */
inline save() {
	c = node[h];
	/* A superseded journal drops no write of a client. */
	require(Written, !supersedes(cluster[c].last, disk[h]) ||
		subset(byClients & home(disk[h]).past & (one(disk[h] + 1) - 1), cluster[c].past));
	disk[h] = cluster[c].last;
	for (i : 1 .. trees) {
		tree[i].saved = tree[i].saved | (tree[i].owner == c -> one(h) & ~cluster[c].foreign : 0)
	}
	acknowledge(c);
	printf("host %d saves tree %d\n", h, disk[h]);
	checkKept()
}

/* Sets t to a tree that the node on h may have applied: any that is not behind its journal. */
inline chooseApplied() {
	choose(t, 1, trees);
	t = (tree[t].owner == node[h] && (tree[disk[h]].owner != node[h] || t >= disk[h]) -> t : cluster[node[h]].last)
}

#define newerThanDisk(h, t) (isNewer(t, disk[h]) -> t : disk[h])

/* ---- A founder ---- */

#define mayFound (nFoundings < foundings)
#define mayLead(h) has(polls[p].first & polls[p].waiting, h)
#define isReached(h) (!reach || has(reach, 8 * nFoundings + h))

inline noteAnswer(offered, isFree, wasFree) {
	answer(h) = offered;
	polls[p].answered = polls[p].answered | one(h);
	polls[p].unused = polls[p].unused | (isFree) << h;
	polls[p].twice = polls[p].twice | (wasFree) << h;
	polls[p].waiting = polls[p].waiting | (isFree) << h
}

/* Both rounds in one step. The hosts in set restart or give up just before: see found. */
inline pollQuickly() {
	p = QUICK;
	polls[p].served = latest;
	for (h : 0 .. hosts - 1) {
		if
		:: !reach || !isReached(h)
		:: d_step { isReached(h) && node[h] == NONE -> t = offer(h); noteAnswer(t, 1, 1) }
		:: d_step { isReached(h) && (node[h] || memory[h]) -> noteAnswer(disk[h], 1, 1); set = set | one(h) }
		:: isReached(h) && node[h] && nSurvivors + living < survivors ->
			living++;
			chooseApplied();
			if
			:: d_step { t = newerThanDisk(h, t); noteAnswer(t, 1, 1); set = set | one(h) }
			:: d_step { noteAnswer(t, 0, 0) }
			fi
		fi
	}
	polls[p].first = polls[p].unused
}

/* A process is free until it takes a tree. So only the end of the first round matters. */
inline endFirstRound() {
	polls[SLOW].served = latest;
	polls[SLOW].invited = cluster[latest].founders;
	for (i : 0 .. hosts - 1) {
		polls[SLOW].first = polls[SLOW].first | (node[i] == NONE) << i
	}
	printf("the first round ends: free %d\n", polls[SLOW].first)
}

inline answerSlowly() {
	p = SLOW;
	t = offer(h);
	noteAnswer(t, 1, has(polls[p].first, h) || off(TwoRounds));
	printf("host %d answers in the second round\n", h)
}

/* continueCluster, after decide. The new cluster has a rank among the first revisions. */
inline found(rank) {
	for (k : 0 .. hosts - 1) {
		if
		:: has(set, k) -> become(k, NONE); memory[k] = (answer(k) == disk[k] -> NONE : answer(k))
		:: else
		fi
	}

	newCluster(rank);
	c = clusters;
	cluster[c].source = stateOf(newest);
	cluster[c].past = home(newest).past & (one(cluster[c].source + 1) - 1);
	cluster[c].restore = home(newest).restore;
	cluster[c].declared = (force == DECLARED -> c : home(newest).declared);
	cluster[c].foreign = home(newest).foreign;
	cluster[c].members = listed;
	cluster[c].founders = listed & counted & polls[p].waiting;
	cluster[c].lossy = force || !isUnstarted(newest) && !majorities(filled, newest) ||
		home(newest).lossy && tree[newest].phase != SERVING && !off(InheritsLoss);

	append(c, newest);
	cluster[c].changed = trees;
	tip(c).phase = FOUNDED;
	tip(c).report = NONE;
	for (k : 0 .. hosts - 1) { /* Line.WithDurable */
		j = (has(counted, k) && !isUnstarted(answer(k)) -> tree[answer(k)].known : NONE);
		tip(c).known = (j > tip(c).known && contains(newest, j) -> j : tip(c).known)
	}
	tip(c).known = (off(KnownDurable) -> NONE : tip(c).known);
	if
	:: force || isUnbound(newest) -> tip(c).older = listed; tip(c).newer = listed; cluster[c].foreign = 0
	:: else
	fi;

	nFoundings++; nForced = nForced + (force > 0); nSurvivors = nSurvivors + living;
	printf("host %d founds cluster %d with tree %d from %d: free %d, members %d, rank %d, lossy %d\n",
		h, c, trees, newest, counted, listed, rank, cluster[c].lossy);

	/* The old cluster has no quorum, unless one of its founding members was still free. */
	k = polls[p].served;
	require(Over, !quorum(k) || polls[p].invited & polls[p].twice)
}

/* Any process that was free throughout may be the founder. */
inline endPoll() {
	if
	:: anyHost(mayLead);
		choose(force, 0, (nForced < forced -> 1 + declares : 0));
		d_step { decide(); lowest = (has(listed & counted, h) -> (off(BeginAbove) -> 1 : above) + 1 : 0) }
		if
		:: lowest -> choose(t, lowest, clusters + 1); d_step { decide(); found(t) }
		:: else
		fi
	:: else
	fi;
	d_step { clearPoll(p); skip }
}

/* ---- People ---- */

inline replaceDisk(h, t) {
	become(h, NONE);
	disk[h] = t;
	knew[h] = (checked(Kept) && !isUnstarted(t) -> tree[t].known : NONE);
	printf("the journal of host %d is replaced by tree %d\n", h, t)
}

/* A restore writes a journal with a new id, and a cluster whose line keeps nothing. */
inline restoreJournal() {
	for (i : 1 .. clusters) {
		cluster[i].foreign = cluster[i].foreign | one(h)
	}
	newCluster(clusters + 1);
	cluster[clusters].restore = true;
	append(clusters, NONE);
	tree[trees].phase = UNBOUND;
	tree[trees].known = trees;
	restored = restored | one(h);
	replaceDisk(h, trees)
}

/* Journal 0 returns to the tree t. With shown, all other journals have a later report of it. */
inline rollBack() {
	k = age(t) < age(disk[0]);
	for (i : 1 .. hosts - 1) {
		k = k && (!shown || age(tree[disk[i]].report) > age(t))
	}
	if
	:: k -> nRollbacks++; replaceDisk(0, t)
	:: else
	fi
}

/* ---- Runs ---- */

/* One cluster serves, and all journals have its tree. With lost, all journals are empty instead. */
inline begin() {
	for (i : 0 .. 254) {
		size[i + 1] = size[(i + 1) / 2] + (i + 1) % 2
	}
	newCluster(1);
	append(1, NONE);
	tree[1].phase = SERVING; tree[1].older = group; tree[1].newer = group; tree[1].known = 1;
	cluster[1].members = group; cluster[1].begun = true;
	latest = 1;
	for (h : 0 .. (lost -> -1 : hosts - 1)) {
		become(h, 1);
		save()
	}
}

/* The hosts that may take a step. */
#define entrants(c) ((registers(c) -> ALL : cluster[c].founders) & ~cluster[c].nodes)
#define isEntrant(h) has(entrants(c), h)
#define maySave(h) (cluster[node[h]].begun && disk[h] != cluster[node[h]].last)
#define mayRestore(h) (has(restorable, h) && restored < one(h) && !(lost && disk[h]))
#define mayStop(c) (declares && serves(c) && cluster[c].nodes)
#define isStopped(h) (stops(c, clusterOf(h)) && !outranks(mark[h], clusterOf(h)))
#define mayAnswer(h) (polls[SLOW].served && !has(polls[SLOW].answered, h) && node[h] == NONE)

init {
	byte h, c, t, p, set, living, force, lowest; /* the choices within a step */

	atomic { readParameters(); d_step { begin(); h = 0; c = 0 } }
end:	do
	:: atomic {
		if
		:: anyCluster(mayCommit); commit()
		:: anyCluster(entrants); anyHost(isEntrant); d_step { join() }
		:: anyHost(maySave); d_step { save() }
		:: anyCluster(mayStop); if :: anyHost(isStopped); d_step { meet() } :: skip fi
		:: mayFound -> pollQuickly(); endPoll()

		:: mayFound && slow -> choose(h, 0, hosts - 1); d_step { become(h, NONE); printf("host %d restarts\n", h) }
		:: mayFound && slow && !polls[SLOW].served -> d_step { endFirstRound() }
		:: anyHost(mayAnswer); d_step { answerSlowly() }
		:: polls[SLOW].served -> p = SLOW; endPoll()

		:: nEmptied < emptied -> choose(h, 0, hosts - 1); d_step { nEmptied++; replaceDisk(h, NONE) }
		:: nRollbacks < rollbacks -> choose(t, 1, trees); d_step { rollBack() }
		:: anyHost(mayRestore); d_step { restoreJournal() }
		fi;
		d_step {
			checkProperties();
			checkGoal();
			forget();
			h = 0; c = 0; t = 0; p = 0; set = 0; living = 0; force = 0; lowest = 0
		}
	}
	od
}
