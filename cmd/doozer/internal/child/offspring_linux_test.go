package child

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// As with "su -c", whose first process dies with doozer.
func TestGroupIsFoundAfterItsParentsDeath(t *testing.T) {
	testenv.NeedsTool(t, "setsid")
	if _, err := os.Stat("/proc/thread-self/children"); err != nil {
		testenv.SkipWithout(t, "a list of the children of a process")
	}
	cmd := exec.Command("sh", "-c", `setsid sh -c 'echo $$; exec sleep 600' & wait`)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.StdoutPipe()
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, cmd.Start())
	var server int
	_, err = fmt.Fscan(out, &server)
	assert.Equal(t, nil, err)
	defer syscall.Kill(server, syscall.SIGKILL)

	noted, leaders := make(offspring), []int{cmd.Process.Pid}
	noted.noteChildren(leaders)
	assert.Equal(t, nil, cmd.Process.Kill())
	_ = cmd.Wait()
	noted.noteChildren(leaders)
	all := readProcesses()
	assert.Equal(t, []int{leaders[0], server}, noted.groupsBelow(leaders, all))

	all[server] = process{pid: server, parent: 1, group: server, started: "later"}
	assert.Equal(t, leaders, noted.groupsBelow(leaders, all))
	noted.noteChildren(nil)
	assert.Equal(t, 0, len(noted))
}
