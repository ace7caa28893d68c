package model_test

import "math/bits"

// allProperties hold within the assumptions of package recovery.
const allProperties = "OneServes OneQuorum Over Lossless Follows Kept"

// afterDeclaration are the properties of a forced quorum that supersedes the lost members.
const afterDeclaration = "Stopped Spared Written"

// instance bounds the runs of the model. A set of hosts has a digit for each. Restarts, joins and
// syncs have no bound.
type instance struct {
	group  string // the first journal group, and the seeds of restored journals
	target string // the group that may follow it; "": any set of hosts, also as members
	spares string // further hosts

	foundings int  // recovered clusters, whether they ever serve or not
	changes   int  // of the groups; a whole replacement takes two
	writes    int  // of clients, besides the entry with which a cluster begins to serve
	survivors int  // trees that are offered from memory
	slow      bool // other steps happen between the answers of a round

	emptied    int    // journals that are emptied, and keep their ids
	rollbacks  int    // returns of journal 0 to an older tree
	shown      bool   // only those that the reports in all other journals show
	forced     int    // foundings that a person forces, whichever nodes still run
	declares   bool   // that person may declare that the cluster supersedes the other members
	restorable string // the hosts on which a person may restore one backup, once each
	lost       bool   // all journals begin empty, and only empty ones are restored

	reach   string // for each founding, the hosts that answer; "": any. It shortens a search
	checks  string // the properties; "": all
	without string // the rule that is taken out
	goal    string // the state to reach
}

// hosts returns the number of hosts.
func (in instance) hosts() int { return bits.Len(uint(maskOf(in.group + in.target + in.spares))) }

var smallInstances = map[string]instance{
	"three foundings": {group: "012", foundings: 3},
	"survivor":        {group: "012", foundings: 2, writes: 1, survivors: 1},
	"two rounds":      {group: "01234", foundings: 1, slow: true},
	"rival founders":  {group: "012", foundings: 2, slow: true},
	"bridge":          {group: "01234", foundings: 2, reach: "012 234"},
	"replacement":     {group: "012", target: "123", foundings: 1, changes: 2},
	"shrinking":       {group: "012", foundings: 1, changes: 2},
	"growing":         {group: "0", spares: "12", foundings: 1, changes: 2},
	"restore":         {group: "012", foundings: 2, lost: true, restorable: "012"},
	"shown rollback":  {group: "012", foundings: 1, writes: 2, rollbacks: 1, shown: true},

	"emptied":       {group: "012", foundings: 1, writes: 2, emptied: 1, checks: "Lossless Kept"},
	"rollback":      {group: "012", foundings: 1, writes: 2, rollbacks: 1, checks: "Kept"},
	"forced":        {group: "012", foundings: 1, writes: 2, forced: 1, checks: "Kept"},
	"declared":      {group: "012", foundings: 1, writes: 1, forced: 1, declares: true, checks: afterDeclaration},
	"both declare":  {group: "01", foundings: 2, forced: 2, declares: true, checks: afterDeclaration},
	"stray restore": {group: "012", foundings: 1, writes: 1, restorable: "012", checks: "Kept"},
}

var largeInstances = map[string]instance{
	"four foundings": {group: "012", foundings: 4},
	"survivor":       {group: "012", foundings: 2, writes: 2, survivors: 2},
	"five":           {group: "01234", foundings: 2},
	"rival founders": {group: "012", foundings: 2, writes: 1, slow: true},
	"replacement":    {group: "012", target: "123", foundings: 2, changes: 1},
	"two of three":   {group: "012", target: "123", foundings: 2, changes: 2, reach: "12 023"},
	"one of five":    {group: "01234", target: "12345", foundings: 1, changes: 1},
	"resizing":       {group: "012", foundings: 2, changes: 2},
	"restore":        {group: "012", foundings: 3, lost: true, restorable: "02"},

	"emptied":  {group: "012", foundings: 2, writes: 1, emptied: 1, checks: "Lossless Kept"},
	"rollback": {group: "012", foundings: 2, writes: 2, rollbacks: 1, checks: "Kept"},
	"declared": {group: "012", foundings: 2, writes: 1, forced: 2, declares: true, reach: "0 12", checks: afterDeclaration},
	"forced":   {group: "012", foundings: 2, writes: 2, forced: 1, checks: "Kept"},
}

// counterexamples has an instance for each rule, which violates a property without that rule.
var counterexamples = map[string]instance{
	"Majority":      {group: "012", foundings: 1, checks: "OneQuorum"},
	"OlderGroup":    {group: "012", target: "123", foundings: 1, changes: 1, checks: "OneQuorum"},
	"NewerGroup":    {group: "012", target: "123", foundings: 1, changes: 1, checks: "OneQuorum"},
	"TwoRounds":     {group: "01234", foundings: 1, slow: true, reach: "0", checks: "Over"},
	"AbsentMembers": {group: "01234", foundings: 2, reach: "012 234", checks: "OneServes"},
	"Union":         {group: "012", target: "123", foundings: 2, changes: 2, reach: "012 13", checks: "OneQuorum"},
	"CommonAllowed": {group: "012", target: "03", foundings: 1, changes: 1, checks: "OneQuorum"},
	"OneTree":       {group: "012", foundings: 2, reach: "01 12", checks: "Follows"},
	"BeginAbove":    {group: "012", foundings: 2, checks: "Follows"},

	"EnoughMembers": {group: "012", foundings: 1, changes: 1, checks: "OneServes"},
	"GroupOnDisk":   {group: "012", target: "123", foundings: 1, changes: 2, checks: "Lossless"},
	"GroupInUse":    {group: "012", target: "123", foundings: 1, changes: 2, reach: "13", checks: "OneServes"},
	"GroupsMeet":    {group: "0", target: "012", foundings: 2, changes: 1, reach: "012 0", checks: "OneQuorum"},

	"TreeDurable":     {group: "012", foundings: 2, checks: "Follows"},
	"RecordDurable":   {group: "012", foundings: 2, checks: "Follows"},
	"DurableMajority": {group: "012", foundings: 1, writes: 1, checks: "Lossless"},
	"Registered":      {group: "012", foundings: 2, writes: 1, reach: "12 02", checks: "Lossless"},

	"EmptyLacks":   {group: "012", foundings: 1, writes: 1, emptied: 1, checks: "Lossless"},
	"CopyLacks":    {group: "012", foundings: 2, writes: 1, emptied: 1, reach: "01 01", checks: "Lossless"},
	"InheritsLoss": {group: "012", foundings: 2, writes: 1, emptied: 1, reach: "01 01", checks: "Lossless"},
	"GoneBack":     {group: "012", foundings: 1, writes: 3, rollbacks: 1, shown: true, checks: "Lossless"},

	"KeepsKnown":   {group: "012", foundings: 1, writes: 2, rollbacks: 1, checks: "Kept"},
	"KnownDurable": {group: "012", foundings: 2, writes: 2, forced: 1, reach: "12 0", checks: "Kept"},
	"LateWaits":    {group: "012", foundings: 2, writes: 2, forced: 1, reach: "01 0", checks: "Kept"},

	"Declaration": {group: "012", foundings: 1, forced: 1, declares: true, reach: "0", checks: "Spared"},
	"LaterWins":   {group: "01", foundings: 2, forced: 2, declares: true, reach: "0 1", checks: "Spared"},
	"Remembers":   {group: "012", foundings: 2, forced: 1, declares: true, reach: "0 12", checks: "Stopped"},
	"ProofAtOnce": {group: "012", foundings: 1, writes: 1, forced: 1, declares: true, reach: "0", checks: "Written"},
	"NoWrites":    {group: "012", foundings: 1, writes: 1, forced: 1, declares: true, reach: "0", checks: "Written"},

	"AllSeeds":   {group: "01234", foundings: 2, lost: true, restorable: "04", reach: "012 234", checks: "OneServes"},
	"StaysBound": {group: "012", foundings: 3, lost: true, restorable: "02", reach: "12 01 12", checks: "Follows"},
}

// brokenAssumptions violate a property with all rules in place. Each breaks an assumption.
var brokenAssumptions = map[string]instance{
	"rollback": {group: "012", foundings: 1, writes: 1, rollbacks: 1, checks: "Lossless"},
	"emptied":  {group: "012", target: "123", foundings: 1, changes: 1, emptied: 1, checks: "OneServes"},
	"forced":   {group: "012", foundings: 1, forced: 1, checks: "OneServes"},
	"restore":  {group: "012", target: "123", foundings: 1, changes: 1, restorable: "01", checks: "OneServes"},
}

// goals has, for each goal in instance.pml, an instance that reaches it.
var goals = map[string]instance{
	"AllFollow":   {group: "012", foundings: 1, reach: "01"},
	"StoodIn":     {group: "012", foundings: 2, reach: "12 01"},
	"Resumed":     {group: "012", foundings: 2, reach: "01 12"},
	"CommonServe": {group: "012", target: "123", foundings: 1, changes: 1, reach: "12"},
	"Replaced":    {group: "012", target: "123", foundings: 1, changes: 2},
	"Refused":     {group: "012", foundings: 1, writes: 2, rollbacks: 1},
	"Returned":    {group: "012", foundings: 1, writes: 2, forced: 1, declares: true, reach: "0"},
	"Reversed":    {group: "01", foundings: 2, writes: 1, forced: 2, declares: true, reach: "0 1"},
	"Restored":    {group: "012", foundings: 1, lost: true, restorable: "012", reach: "01"},
}
