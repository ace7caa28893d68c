package webtest

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// inNamespace is an environment variable that the process has which runs the tests in a network
// namespace.
const inNamespace = "WEBTEST_NAMESPACE"

// isolate runs the tests in a network namespace with nothing but a loopback interface. Chromium
// ends all of its connections whenever the machine gets or loses a network address, as when another
// program starts a container. If no namespace can be made, the tests run in that of the machine.
func isolate(tests func() int) int {
	if os.Getenv(inNamespace) != "" {
		if err := startLoopback(); err != nil {
			fmt.Fprintln(os.Stderr, "webtest:", err)
			return 1
		}
		return tests()
	}

	loadModules()
	child := exec.Command("/proc/self/exe", os.Args[1:]...)
	child.Env = append(os.Environ(), inNamespace+"=1")
	child.Stdin, child.Stdout, child.Stderr = os.Stdin, os.Stdout, os.Stderr
	child.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	err := child.Run()
	if child.ProcessState == nil { // it did not start
		return tests()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "webtest:", err)
		return 1
	}
	return 0
}

// loadModules downloads the modules that the tests compile, since they cannot do so themselves. If
// that fails, their builds say why.
func loadModules() {
	_ = exec.Command("go",
		append([]string{"-C", Repository, "list", "-deps", "-test", "./web"}, programPackages()...)...).Run()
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
