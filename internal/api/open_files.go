package api

// PageFiles returns how many connections the web page may have, if the process may have so many
// files open.
func PageFiles(files int) int { return min(1024, max(8, files/16)) }

// SpareFiles returns how many HTTP connections there may be in addition to PageFiles: see
// LimitsConfig.Spare.
func SpareFiles(files int) int { return max(4, PageFiles(files)/4) }
