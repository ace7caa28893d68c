package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// At each site some clients get the addresses of all nodes. They have a moment to find a near one.
const (
	nearClients = 5
	nearTime    = 2 * time.Second
)

func clientLanguages() []string { return []string{"Go", "Python", "TypeScript"} }

// The programs get the folder of the library, the addresses, a file, nearClients and nearTime in
// seconds. Each client reads without a majority, and prints its quickest read after nearTime, in
// milliseconds. Only the node at its own site can answer in less than a round trip to another.
const (
	nearInPython = `
import sys, time
folder, addrs, file, clients, seconds = sys.argv[1:]
sys.path.insert(0, folder)
import doozer

def read(db):
    begun = time.perf_counter()
    db.get(file, local=True)
    return (time.perf_counter() - begun) * 1000

dbs = [doozer.Client(addrs) for _ in range(int(clients))]
end = time.monotonic() + float(seconds)
while time.monotonic() < end:
    for db in dbs:
        read(db)
    time.sleep(0.1)
for db in dbs:
    print(min(read(db) for _ in range(5)))
`
	nearInTypeScript = `
const [folder, addrs, file, clients, seconds] = process.argv.slice(1);
const { Client } = await import(folder + "/index.js");

async function read(db) {
  const begun = performance.now();
  await db.get(file, { local: true });
  return performance.now() - begun;
}

const dbs = Array.from({ length: Number(clients) }, () => new Client(addrs));
for (const end = performance.now() + seconds * 1000; performance.now() < end; ) {
  for (const db of dbs) await read(db);
  await new Promise((done) => setTimeout(done, 100));
}
for (const db of dbs) {
  let least = Infinity;
  for (let i = 0; i < 5; i++) least = Math.min(least, await read(db));
  console.log(least);
}
`
)

// measureNearness counts the clients of Doozer that use the node at their site. Zones are equally
// near, and clients spread over them.
func (s *spread) measureNearness(ctx context.Context) error {
	if _, isDoozer := s.system.(spreadDoozer); !isDoozer || s.topology == zones {
		return nil
	}
	for _, language := range clientLanguages() {
		near, sites := make([]int, s.sites()), newGroup(ctx)
		for site := range near {
			sites.start(func(ctx context.Context) (err error) {
				if command, isScript := s.scripts[language]; isScript {
					near[site], err = s.countNearScripts(ctx, site, command)
				} else {
					near[site], err = s.countNearGoClients(ctx, site)
				}
				return err
			})
		}
		if err := sites.wait(); err != nil {
			return fmt.Errorf("%s: %w", language, err)
		}

		sum := 0
		for _, count := range near {
			sum += count
		}
		s.near[language] = float64(100*sum) / float64(nearClients*s.sites())
	}
	return nil
}

func (s *spread) countNearGoClients(ctx context.Context, site int) (near int, err error) {
	ctx, cancel := context.WithTimeout(ctx, triesTime)
	defer cancel()
	var addrs []func() string
	for range nearClients {
		c, err := configAt(s.wan, site).Dial(ctx, s.allAddrs("", doozerPort))
		if err != nil {
			return 0, err
		}
		defer c.Close()
		addrs = append(addrs, c.Addr)
	}

	err = pauseFor(ctx, nearTime)
	for _, addr := range addrs {
		if addr() == addrAt(site, doozerPort) {
			near++
		}
	}
	return near, err
}

func (s *spread) countNearScripts(ctx context.Context, site int, command []string) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, triesTime)
	defer cancel()
	p, err := s.startAt(site, append(slices.Clone(command),
		s.allAddrs("http://", webPort), coldFile, fmt.Sprint(nearClients), fmt.Sprint(nearTime.Seconds()))...)
	if err != nil {
		return 0, err
	}
	defer p.Kill()
	if err := p.Await(ctx, "it ends", func() bool { return !p.Alive() }); err != nil {
		return 0, err
	}

	near, err := countQuicker(p.Stdout.String(), slices.Min(s.tripsFrom(site)))
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", p.Name, err, p.Stderr.Tail())
	}
	return near, err
}

// countQuicker returns how many of the times that a program has printed are below a round trip.
func countQuicker(output string, trip time.Duration) (count int, err error) {
	times := strings.Fields(output)
	if len(times) != nearClients {
		return 0, fmt.Errorf("it has printed %q, and not %d times", output, nearClients)
	}
	for _, text := range times {
		millis, bad := strconv.ParseFloat(text, 64)
		if err = errors.Join(err, bad); millis < trip.Seconds()*1e3 {
			count++
		}
	}
	return count, err
}
