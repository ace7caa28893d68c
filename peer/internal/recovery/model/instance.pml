/*
 * The parameters of an instance. The verifier reads them from its environment, so that one build
 * checks many instances. The type instance in instances_test.go describes them.
 */

hidden byte hosts, group, target, foundings, changes, writes, survivors, slow;
hidden byte emptied, rollbacks, shown, forced, declares, restorable, lost;
hidden byte without, goal;
hidden int checks, reach;

/* The values of without: the rule that is taken out, with its number in ../doc.go. */
#define Majority 1         /* 1: a founder needs a majority of free processes */
#define OlderGroup 2       /* 1: of S */
#define NewerGroup 3       /* 1: and of S' */
#define TwoRounds 4        /* 1: in two rounds */
#define BeginAbove 5       /* a cluster begins above all revisions that its founder knows */
#define AbsentMembers 6    /* 2: a journal that does not answer gets a member, too */
#define Union 7            /* 2: the members are next to both groups */
#define CommonAllowed 8    /* 2: or to their intersection, only if both groups allow that */
#define EnoughMembers 9    /* 3: a group allows no smaller quorum than its own */
#define GroupOnDisk 10     /* 4: S' allows members once a majority of S has it on disk */
#define GroupInUse 11      /* 4: a group ends only if the other one allows the members */
#define GroupsMeet 12      /* 5: a majority of the union meets each majority of each group */
#define TreeDurable 13     /* 6: the founding record waits until the first commit is durable */
#define RecordDurable 14   /* 6: clients wait until the record is durable */
#define DurableMajority 15 /* durable means a majority of each group */
#define Registered 16      /* 8: a process counts only after a quorum has registered it */
#define EmptyLacks 17      /* a recovery that needs an empty journal is lossy */
#define CopyLacks 18       /* so is one that needs a copy from an interrupted lossy recovery */
#define InheritsLoss 19    /* and one that continues a lossy cluster that has not served */
#define GoneBack 20        /* a journal that offers less than it has reported does not count */
#define KeepsKnown 21      /* a node follows only a cluster with all that it knows to be durable */
#define KnownDurable 22    /* a founder records what the nodes know to be durable */
#define AllSeeds 23        /* the group of a restored cluster has a journal for every seed */
#define StaysBound 24      /* a bound journal follows another founder only once that serves */
#define LateWaits 25       /* a late node that knows more to be durable joins once the cluster serves */
#define Declaration 26     /* only a declared force stops the nodes of another cluster */
#define LaterWins 27       /* of two declarations, the later one supersedes the other */
#define Remembers 28       /* a superseded node keeps the declaration on disk */
#define NoWrites 29        /* it follows by itself only if the other cluster has its clients' writes */
#define ProofAtOnce 30     /* that holds before the other cluster serves, too */
#define OneTree 31         /* a process that two founders have listed takes the tree of only one */
#define off(rule) (without == rule)

/* The bits of checks: the properties in recovery.pml. */
#define OneServes 1
#define Lossless 2
#define Over 4
#define Follows 8
#define Kept 16
#define OneQuorum 32
#define Stopped 64
#define Spared 128
#define Written 256
#define checked(property) (checks & property)

/* The values of goal: a state that has to be reachable. */
#define AllFollow 1   /* all journals have the tree of a recovered cluster that serves */
#define Resumed 2     /* a cluster serves without loss after an interrupted founding */
#define CommonServe 3 /* the journals that both groups share serve */
#define Replaced 4    /* a recovered cluster has only the new group */
#define Refused 5     /* a journal keeps its data next to a cluster that lacks some */
#define Restored 6    /* journals that were all restored have one cluster */
#define Returned 7    /* a superseded journal follows, although it knew more to be durable */
#define Reversed 8    /* a superseded node serves its own data again, after a later declaration */
#define StoodIn 9     /* a cluster serves while the first host has the tree of a rival founding */

c_decl {
\#define PARAMETER(name) name = getenv(#name) ? atoi(getenv(#name)) : 0
}

inline readParameters() {
	c_code {
		PARAMETER(hosts); PARAMETER(group); PARAMETER(target); PARAMETER(foundings); PARAMETER(changes);
		PARAMETER(writes); PARAMETER(survivors); PARAMETER(slow); PARAMETER(emptied); PARAMETER(rollbacks);
		PARAMETER(shown); PARAMETER(forced); PARAMETER(declares); PARAMETER(restorable); PARAMETER(lost);
		PARAMETER(without); PARAMETER(goal); PARAMETER(checks); PARAMETER(reach);
	}
}
