package testcluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"
)

// Cluster is a durable cluster of real processes, whose nodes keep their addresses and data when
// they restart. Methods that take the indexes of machines act on all machines if they get none.
// Only one goroutine at a time may start or end a machine's node.
type Cluster struct {
	Machines []*Machine
	Admin    Login  // has the cluster's secret for writes
	User     Login  // "app", which StartCluster adds if there are Config.Rights
	CA       string // the file with the CA's certificate; "" without TLS
	CAKey    string // the file with its key
	File     string // the cluster file that init has written; "" without TLS

	cfg  Config
	http *http.Client
}

// Machine is the place of one node.
type Machine struct {
	*Process // the latest doozerd; nil before the first start

	Addr    string   // for Doozer's protocol
	HTTP    string   // host:port
	URL     string   // HTTP with its scheme
	Dir     string   // has the settings
	DataDir string   // has the journal
	Flags   []string // for the next start; they override the settings
	Env     []string // further variables for the next start

	Ports map[string]string // the address for each of Config.Ports

	host Host
}

// StartCluster sets up a cluster, starts it, waits until it is well, and adds its user. The context
// limits only that. The caller must close the cluster.
func StartCluster(ctx context.Context, cfg Config) (*Cluster, error) {
	c, err := NewCluster(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if err = c.Start(); err == nil {
		err = c.AwaitWell(ctx)
	}
	if cfg.Security == Open {
		c.User = c.Admin
	} else if err == nil && len(cfg.Rights) > 0 {
		c.User, err = c.AddUser(ctx, "app", cfg.Rights...)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// ForTest is StartCluster for a test, whose end closes the cluster. Dir is by default a temporary
// one. A node that has crashed fails the test, and a failed test shows the end of each node's log.
func ForTest(t testing.TB, cfg Config) *Cluster {
	t.Helper()
	if cfg.Dir == "" {
		cfg.Dir = t.TempDir()
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute) // only a cluster that hangs reaches it
	defer cancel()
	c, err := StartCluster(ctx, cfg)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		c.Close()
		for _, m := range c.Machines {
			if err := m.Crashed(); err != nil {
				t.Error(err)
			} else if t.Failed() {
				t.Logf("%s:\n%s", m.Name, m.Stderr.Tail())
			}
		}
	})
	return c
}

// Close kills all nodes. Their files stay.
func (c *Cluster) Close() {
	c.Kill()
	c.http.CloseIdleConnections()
}

// Addrs returns the addresses of all machines for Doozer's protocol.
func (c *Cluster) Addrs() (addrs []string) {
	for _, m := range c.Machines {
		addrs = append(addrs, m.Addr)
	}
	return addrs
}

// URLs returns the URLs of all machines.
func (c *Cluster) URLs() (urls []string) {
	for _, m := range c.Machines {
		urls = append(urls, m.URL)
	}
	return urls
}

// PortAddrs returns the addresses of all machines for one of Config.Ports.
func (c *Cluster) PortAddrs(flag string) (addrs []string) {
	for _, m := range c.Machines {
		addrs = append(addrs, m.Ports[flag])
	}
	return addrs
}

// selectMachines returns the machines with some indexes, or all for none.
func (c *Cluster) selectMachines(indexes []int) (machines []*Machine) {
	if len(indexes) == 0 {
		return slices.Clone(c.Machines)
	}
	for _, i := range indexes {
		machines = append(machines, c.Machines[i])
	}
	return machines
}

// selectRunning is selectMachines without the machines that are off.
func (c *Cluster) selectRunning(indexes []int) []*Machine {
	return slices.DeleteFunc(c.selectMachines(indexes), (*Machine).isOff)
}

func (m *Machine) isOff() bool { return m.Process == nil || !m.Alive() }

// Start starts nodes that do not run. It does not wait until they serve.
func (c *Cluster) Start(machines ...int) error {
	for _, m := range c.selectMachines(machines) {
		if !m.isOff() {
			return fmt.Errorf("%s runs already", m.Name)
		}
		args := append([]string{"-config", m.SettingsFile()}, m.Flags...)
		p, err := c.cfg.Launch("node "+m.Addr, m.Command(c.cfg.Doozerd, args...))
		if err != nil {
			return err
		}
		m.Process = p
	}
	return nil
}

// Kill ends nodes and the writers of their journals, and returns when they are gone. It pauses them
// first, so that none reacts to the end of another one, as in a power cut.
func (c *Cluster) Kill(machines ...int) {
	c.Pause(machines...)
	running := c.selectRunning(machines)
	for _, m := range running {
		m.SignalGroup(syscall.SIGKILL)
	}
	for _, m := range running {
		<-m.Ended()
	}
}

// Stop shuts nodes down gracefully, all at once. An exit status other than 0 is an error.
func (c *Cluster) Stop(ctx context.Context, machines ...int) (err error) {
	running := c.selectRunning(machines)
	for _, m := range running {
		m.Signal(syscall.SIGTERM)
	}
	for _, m := range running {
		err = errors.Join(err, m.Await(ctx, "it has shut down gracefully", func() bool {
			return !m.Alive() && m.Cmd.ProcessState.Success()
		}))
	}
	return err
}

// Restart is a rolling restart. For one machine after the other, it stops the node if that runs,
// starts it, and waits until the cluster is well.
func (c *Cluster) Restart(ctx context.Context, machines ...int) error {
	for _, m := range c.selectMachines(machines) {
		i := slices.Index(c.Machines, m)
		if err := c.Stop(ctx, i); err != nil {
			return err
		}
		if err := c.Start(i); err != nil {
			return err
		}
		if err := c.AwaitWell(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Pause freezes nodes and the writers of their journals. The kernel still accepts connections.
func (c *Cluster) Pause(machines ...int) {
	for _, m := range c.selectRunning(machines) {
		m.SignalGroup(syscall.SIGSTOP)
	}
}

// PauseJournals freezes only the writers of journals, as disks that hang do. It needs Linux.
func (c *Cluster) PauseJournals(machines ...int) (err error) {
	for _, m := range c.selectRunning(machines) {
		children := Children(m.Cmd.Process.Pid)
		if len(children) != 1 {
			return fmt.Errorf("%s has %d children, and not only the writer of its journal", m.Name, len(children))
		}
		err = errors.Join(err, Freeze(children[0]))
	}
	return err
}

// Resume ends a pause.
func (c *Cluster) Resume(machines ...int) {
	for _, m := range c.selectRunning(machines) {
		m.SignalGroup(syscall.SIGCONT)
	}
}

// Wipe kills nodes, and empties their data directories. Their settings stay.
func (c *Cluster) Wipe(machines ...int) (err error) {
	c.Kill(machines...)
	for _, m := range c.selectMachines(machines) {
		err = errors.Join(err, os.RemoveAll(m.DataDir), os.Mkdir(m.DataDir, 0o700))
	}
	return err
}

// AwaitReady waits until nodes serve reads and writes. Others may be down.
func (c *Cluster) AwaitReady(ctx context.Context, machines ...int) error {
	return c.awaitAnswers(ctx, machines, "it is ready", "/readyz?verbose", func([]byte) bool { return true })
}

// AwaitEtcd waits until nodes serve etcd's clients.
func (c *Cluster) AwaitEtcd(ctx context.Context, machines ...int) error {
	return c.awaitAnswers(ctx, machines, "its gateway is ready", "/readyz?etcd", func([]byte) bool { return true })
}

// AwaitWell waits until each node is ready, and reports that the cluster is well.
func (c *Cluster) AwaitWell(ctx context.Context) error {
	if err := c.AwaitReady(ctx); err != nil {
		return err
	}
	return c.awaitAnswers(ctx, nil, "the cluster is well", "/v1/health", func(body []byte) bool {
		var verdict struct{ State string }
		return json.Unmarshal(body, &verdict) == nil && verdict.State == "well"
	})
}

// awaitAnswers waits until nodes serve, and answer a route with the status 200 and a fitting body.
func (c *Cluster) awaitAnswers(ctx context.Context, machines []int, condition, route string, fits func([]byte) bool) error {
	for _, m := range c.selectMachines(machines) {
		if m.Process == nil {
			return fmt.Errorf("node %s was never started", m.Addr)
		}
		if _, err := m.AwaitNode(ctx); err != nil {
			return err
		}

		var last error
		err := m.Await(ctx, condition, func() bool {
			body, err := c.get(ctx, m.URL+route)
			if ctx.Err() == nil {
				last = errors.Join(err, fmt.Errorf("the last answer: %s", body))
			}
			return err == nil && fits(body)
		})
		if err != nil {
			return errors.Join(err, last)
		}
	}
	return nil
}

// HTTPClient returns a client that trusts the cluster's CA. It adds no login.
func (c *Cluster) HTTPClient() *http.Client { return c.http }

// Get requests a route of a node, such as "/metrics", as the administrator. For a status other than
// 200 it returns the body and an error.
func (c *Cluster) Get(ctx context.Context, machine int, route string) ([]byte, error) {
	return c.get(ctx, c.Machines[machine].URL+route)
}

func (c *Cluster) get(ctx context.Context, url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return nil, err
	}
	if c.Admin.Secret != "" {
		request.SetBasicAuth("", c.Admin.Secret)
	}
	answer, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()

	body, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", url, answer.Status)
	}
	return body, err
}
