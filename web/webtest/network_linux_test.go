package webtest

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// inNamespace is an environment variable that the process has which runs the tests in a network
// namespace.
const inNamespace = "WEBTEST_NAMESPACE"

// TestMain runs the tests in a network namespace with nothing but a loopback interface. Chromium
// ends all of its connections whenever the machine gets or loses a network address, as when another
// program starts a container. If no namespace can be made, the tests run in that of the machine.
func TestMain(m *testing.M) {
	if os.Getenv(inNamespace) != "" {
		if err := startLoopback(); err != nil {
			fmt.Fprintln(os.Stderr, "webtest:", err)
			os.Exit(1)
		}
		os.Exit(runTests(m))
	}

	loadModules()
	tests := exec.Command("/proc/self/exe", os.Args[1:]...)
	tests.Env = append(os.Environ(), inNamespace+"=1")
	tests.Stdin, tests.Stdout, tests.Stderr = os.Stdin, os.Stdout, os.Stderr
	tests.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	err := tests.Run()
	if tests.ProcessState == nil { // it did not start
		os.Exit(runTests(m))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "webtest:", err)
		os.Exit(1)
	}
}

// loadModules downloads the modules that the tests compile, since they cannot do so themselves. If
// that fails, their builds say why.
func loadModules() {
	_ = exec.Command("go",
		append([]string{"-C", repository, "list", "-deps", "-test", "./web"}, programPackages()...)...).Run()
	_ = exec.Command("go", "list", "-deps", "tool").Run() // the generator of TestGeneratedClient
}

// startLoopback switches on the loopback interface of a new namespace.
func startLoopback() error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socket", err)
	}
	defer unix.Close(fd)
	loopback, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	loopback.SetUint16(unix.IFF_UP)
	return os.NewSyscallError("ioctl", unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, loopback))
}
