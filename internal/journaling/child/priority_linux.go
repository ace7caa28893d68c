package child

import (
	"os"
	"syscall"
)

// yieldToOthers lets the node, and the program that writes its journal, go first. It is no error if
// the system does not allow that.
func yieldToOthers() {
	_ = syscall.Setpriority(syscall.PRIO_PROCESS, 0, 10)
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("500"), 0)
}
