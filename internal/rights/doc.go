// Package rights decides what a client may read and write. It does no I/O.
//
// A *User holds the rights (permissions) of a client. A nil *User may do everything, as clients with
// DOOZER_RWSECRET and all clients of an open cluster. Reader stands for DOOZER_ROSECRET. Other users
// have files below ctl.Users, which Parse reads:
//
//	secret 1 <salt> <hash>
//	read /app/**
//	write /app/web/**
//	none /app/web/keys/**
//
// A line such as "@web" before the rules names a group. The user's own rules override those of its groups,
// and groups.go says how several groups combine. file_format.go lists the lines that not every release reads.
//
// In one file, the last rule that covers a path decides. A rule covers the paths that its glob matches,
// and a denial (a rule with "none") also covers all paths below those. Without such a rule the user may do
// nothing there. Rules hold outside of ctl.Dir; what users may do below it follows from the rules for other
// paths: see ctl.go.
//
// The tree looks to a user as if hidden files did not exist. Package visible has this view. It uses Below
// to skip whole directories. Searches through hidden files are throttled: they rest (sleep) for as long
// as they have worked, and a user owes the rests that its searches have not taken. See Pace.
//
// Users is the table of a tree's users. A Login is a client that has proved to be a user. Its rights
// follow the table, so open connections and watches do too.
package rights
