package journald

import (
	"fmt"
	"io"
	"os"
	"syscall"
)

// isJournal reports whether w is the stream that systemd has connected to the journal. JOURNAL_STREAM
// alone does not prove it, because a process with redirected output inherits it too.
func isJournal(w io.Writer) bool {
	if wrapper, ok := w.(interface{ Unwrap() io.Writer }); ok {
		return isJournal(wrapper.Unwrap())
	}
	stream := os.Getenv("JOURNAL_STREAM")
	file, isFile := w.(*os.File)
	if stream == "" || !isFile {
		return false
	}
	info, err := file.Stat()
	if err != nil {
		return false
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	return ok && stream == fmt.Sprintf("%d:%d", st.Dev, st.Ino)
}
