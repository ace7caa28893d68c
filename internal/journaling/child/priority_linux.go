package child

import (
	"os"
	"syscall"
)

// yieldToOthers lowers this process's CPU priority, and makes it a preferred victim of the OOM killer,
// to protect the node and its journal writer. Failures are ignored.
func yieldToOthers() {
	_ = syscall.Setpriority(syscall.PRIO_PROCESS, 0, 10)
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("500"), 0)
}
