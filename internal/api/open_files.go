package api

// PageFiles returns how many file descriptors a node reserves for HTTP requests. files is the process's
// limit on open files.
func PageFiles(files int) int { return min(1024, max(8, files/16)) }

// SpareFiles returns how many file descriptors a node reserves for HTTP connections that API requests
// cannot take, such as those of health checks. They are in addition to PageFiles. files is the process's
// limit on open files.
func SpareFiles(files int) int { return max(4, PageFiles(files)/4) }
