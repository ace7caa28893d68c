package api

// PageFiles returns how many connections the web server may have. files is the process's limit on open
// files.
func PageFiles(files int) int { return min(1024, max(8, files/16)) }

// SpareFiles returns how many HTTP connections there may be in addition to PageFiles: see
// LimitsConfig.Spare.
func SpareFiles(files int) int { return max(4, PageFiles(files)/4) }
