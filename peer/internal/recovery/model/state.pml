/* The state of the model. */

/* The sizes of the arrays, whose bounds the verifier checks. See also anyHost and anyCluster. */
#define HOSTS 6
#define CLUSTERS 7
#define TREES 15

/* A set is a bit mask. Journal h is on host h. The two highest bits are made-up journals. */
#define one(i) (1 << (i))
#define has(set, i) (((set) >> (i)) & 1)
#define subset(a, b) (((a) & ~(b)) == 0)
#define majority(set, of) (2 * size[(set) & (of)] > size[of])
#define ALL (one(hosts) - 1)
#define madeUp(count) ((768 >> (count)) & 192)
hidden byte size[256];

/* Trees and clusters are numbered from 1, in the order of their creation. */
#define NONE 0

/* The phases of a tree. */
#define FOUNDED 0
#define RECORDED 1
#define SERVING 2
#define UNBOUND 3 /* written by a restore, and not started */

/* A tree is the state of one cluster at one revision. Only saved changes. */
typedef Tree {
	byte owner;        /* its cluster */
	byte phase;
	byte older, newer; /* the groups; equal if there is only one */
	byte known;        /* the latest tree that this one knows to be durable */
	byte written;      /* State.Written: the latest tree with a client's write */
	byte report;       /* State.Saved of journal 0, which is the one that can go back */
	byte saved         /* the journals that have reported this tree, or a later one */
}

typedef Cluster {
	int past;      /* the trees whose writes its latest tree has */
	byte source;   /* the tree that it continues */
	byte last;     /* its latest tree */
	byte durable;  /* its latest tree that a majority of each group has reported */
	byte changed;  /* its first tree with the present groups */
	byte began;    /* the rank of its first revision among those of all clusters */
	byte members;
	byte founders; /* the running processes that its founder has listed */
	byte nodes;    /* the processes that have its tree */
	byte foreign;  /* the hosts whose journal no longer has the id that this cluster knows */
	byte declared; /* the latest cluster of its line that was forced with the declaration */
	bit restore;   /* its line begins with a restore */
	bit begun;     /* it has made its first commit */
	bit lossy      /* its founder has said that writes may be missing */
}

/* A poll has the two rounds of a founder. */
typedef Poll {
	byte first;    /* the processes that were free in the first round, and still are */
	byte answered; /* in the second round */
	byte unused;   /* of these, the free ones */
	byte twice;    /* of these, the ones that were free in both rounds */
	byte waiting;  /* the processes that have answered as free ones, and still are */
	byte served;   /* for Over: the value of latest between the rounds */
	byte invited;  /* for Over: its founding members that were free then */
	byte state[HOSTS]
}

Tree tree[TREES];
Cluster cluster[CLUSTERS];
byte trees, clusters;

#define QUICK 0 /* takes one step */
#define SLOW 1  /* takes a step for each answer */
Poll polls[2];

byte disk[HOSTS];   /* the tree in the journal */
byte node[HOSTS];   /* the cluster whose tree the process has; NONE: it is free */
byte memory[HOSTS]; /* the tree that a free process has given up, if the journal's is older */
byte mark[HOSTS];   /* Reply.SupersededBy: the declared cluster that has stopped the node */

/* How much of each bound the run has used. */
byte nFoundings, nChanges, nWrites, nSurvivors, nEmptied, nRollbacks, nForced, restored;

/* History variables, which only the properties read. */
byte latest;      /* the cluster that was the last to begin serving */
int acknowledged; /* the trees that clients have seen as durable */
int announced;    /* the trees that were missing when a lossy cluster began to serve */
int byClients;    /* the trees with a client's write */
byte knew[HOSTS]; /* the latest tree that the journal has to keep, since it knew it to be durable */

#define tip(c) tree[cluster[c].last]
#define home(t) cluster[tree[t].owner]
#define serves(c) (tip(c).phase == SERVING)
#define offer(h) (memory[h] -> memory[h] : disk[h])
#define clusterOf(h) (node[h] -> node[h] : tree[offer(h)].owner)
#define journals(t) (tree[t].older | tree[t].newer)
#define common(t) (tree[t].older & tree[t].newer)
#define majorities(set, t) (majority(set, tree[t].older) && majority(set, tree[t].newer))
#define contains(t, earlier) ((earlier) == NONE || (earlier) <= (t) && has(home(t).past, earlier))

/* Until a cluster serves, no other process can take the slot of a founding member. */
#define voters(c) (cluster[c].nodes & ~cluster[c].foreign & (serves(c) -> ALL : cluster[c].founders))
#define quorum(c) majority(voters(c), cluster[c].members)

/* Scratch variables. Each value is used within one d_step. */
hidden byte i, j, k, other, offers, newest, heard, counted, filled, listed, above;

/* Adds a tree to cluster c, with the content of the tree from. */
inline append(c, from) {
	trees++;
	tree[trees].owner = c;
	tree[trees].phase = tree[from].phase;
	tree[trees].older = tree[from].older;
	tree[trees].newer = tree[from].newer;
	tree[trees].known = tree[from].known;
	tree[trees].report = tree[from].report;
	tree[trees].written = tree[from].written;
	cluster[c].last = trees;
	cluster[c].past = cluster[c].past | one(trees)
}

/* Adds a cluster, whose first revision has a rank. */
inline newCluster(rank) {
	for (i : 1 .. clusters) {
		cluster[i].began = cluster[i].began + (cluster[i].began >= rank)
	}
	cluster[clusters + 1].began = rank;
	clusters++
}

inline clearPoll(p) {
	polls[p].first = 0; polls[p].answered = 0; polls[p].unused = 0;
	polls[p].twice = 0; polls[p].waiting = 0; polls[p].served = NONE; polls[p].invited = 0;
	for (i : 0 .. hosts - 1) {
		polls[p].state[i] = NONE
	}
}

/* The process on h takes the tree of c. With NONE it ends, and a free one starts. */
inline become(h, c) {
	for (i : 1 .. clusters) {
		if
		:: i == c -> cluster[i].nodes = cluster[i].nodes | one(h)
		:: else ->
			cluster[i].nodes = cluster[i].nodes & ~one(h);
			cluster[i].founders = cluster[i].founders & ~(c && off(OneTree) -> 0 : one(h))
		fi
	}
	node[h] = c;
	memory[h] = NONE;
	polls[SLOW].first = polls[SLOW].first & ~one(h);
	polls[SLOW].waiting = polls[SLOW].waiting & ~one(h)
}

/* Clears values that no step will read again, so that fewer states differ. */
inline forget() {
	for (i : 1 .. clusters) {
		if
		:: cluster[i].nodes == 0 && (cluster[i].begun || cluster[i].founders == 0) ->
			cluster[i].founders = 0; cluster[i].members = 0; cluster[i].durable = NONE
		:: else -> cluster[i].founders = cluster[i].founders & ~(serves(i) -> cluster[i].nodes : 0)
		fi
	}
	for (i : 1 .. trees) {
		tree[i].saved = (home(i).nodes -> tree[i].saved : 0)
	}
	if
	:: nFoundings == foundings || polls[SLOW].first == 0 -> clearPoll(SLOW)
	:: else
	fi
}

/* Sets v to any value from low to high. Unlike select, it takes any expressions. */
inline choose(v, low, high) {
	v = low;
	do
	:: v < high -> v++
	:: break
	od;
	skip
}

/* These set h or c to any value for which the macro ok is true. They block if there is none. */
#define option(v, n, limit, ok) :: n < limit && ok(n) -> v = n
#define options(v, limit, ok) option(v, 1, limit, ok) option(v, 2, limit, ok) option(v, 3, limit, ok) \
	option(v, 4, limit, ok) option(v, 5, limit, ok)
#define anyHost(ok) if option(h, 0, hosts, ok) options(h, hosts, ok) fi
#define anyCluster(ok) if options(c, clusters + 1, ok) option(c, 6, clusters + 1, ok) fi
