//go:build unix

package child

import (
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Tee returns an output for a command that writes to both to and seen. Call finish when the command has ended.
// seen then has all of the command's output, and gets no more.
//
// If to is a file, finish does not wait for processes that the command has left running. Their output still reaches
// the file, also after doozer has exited.
func (r *Runner) Tee(to, seen io.Writer) (output io.Writer, finish func()) {
	file, ok := to.(*os.File)
	if !ok {
		return io.MultiWriter(seen, to), func() {}
	}
	// With a duplicate, a broken standard output is an error, and not a SIGPIPE that ends doozer.
	fd, err := unix.FcntlInt(file.Fd(), unix.F_DUPFD_CLOEXEC, 3)
	if err != nil {
		return to, func() {}
	}
	file = os.NewFile(uintptr(fd), file.Name())
	in, out, err := os.Pipe()
	if err != nil {
		file.Close()
		return to, func() {}
	}

	both := lossyWriter{io.MultiWriter(seen, file)}
	var copying sync.WaitGroup
	copying.Go(func() { _, _ = io.Copy(both, in) }) // ends at the deadline below
	return out, func() {
		out.Close()
		_ = in.SetReadDeadline(time.Unix(1, 0)) // cannot fail: pipes support deadlines
		copying.Wait()
		_ = in.SetReadDeadline(time.Time{})
		if drainPipe(both, in) {
			in.Close()
			file.Close()
			return
		}
		r.relayPipe(file, in)
	}
}

// lossyWriter drops what it cannot write, so that a command never blocks on a pipe that is no longer read.
type lossyWriter struct{ to io.Writer }

func (w lossyWriter) Write(p []byte) (int, error) {
	_, _ = w.to.Write(p)
	return len(p), nil
}

// maxPipeSize is the largest buffer that Linux gives a pipe by default.
const maxPipeSize = 1 << 20

// drainPipe copies what a pipe holds now, without waiting. It reports whether all writers have closed the pipe.
func drainPipe(to lossyWriter, pipe *os.File) (hasEnded bool) {
	raw, err := pipe.SyscallConn()
	if err != nil {
		return false
	}
	buffer := make([]byte, 32<<10)
	_ = raw.Control(func(fd uintptr) { // fails only for a closed file
		for copied := 0; copied <= maxPipeSize; {
			n, err := syscall.Read(int(fd), buffer)
			if n <= 0 {
				hasEnded = err == nil
				return
			}
			_, _ = to.Write(buffer[:n])
			copied += n
		}
	})
	return hasEnded
}

// relayPipe copies a pipe to a file in the background until the pipe ends, and closes both. A process of its own does
// that, because the writers would die of SIGPIPE when doozer exits. Without cat, doozer copies as long as it runs.
func (r *Runner) relayPipe(to, pipe *os.File) {
	// The relay ignores the stop signals that systemd sends to every process of a service.
	cmd := exec.Command("sh", "-c", `trap "" HUP INT QUIT TERM; exec cat`)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = pipe, to, to
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	_, err := exec.LookPath("cat")
	if err == nil {
		err = r.Starter.Start(cmd)
	}
	go func() {
		defer to.Close()
		defer pipe.Close()
		if err != nil || r.Starter.Wait(cmd) != nil {
			_, _ = io.Copy(lossyWriter{to}, pipe)
		}
	}()
}
