// Package visible shows the store to a user as if the files that the user may not read did not exist.
// Directories without visible files do not exist either. The servers for clients and for HTTP answer all
// reads of users from it.
//
// A View is for reads, and Changes for watches. Users that may read everything cause no cost. The
// visible changes of a revision are numbered, so that a watch can resume within a revision. Searches
// through hidden files are throttled by pauses, called rests: see rights.Pace.
package visible
