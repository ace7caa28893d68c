package coordination

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/services"
)

// drainTargets finds the instances that the command line of drain or undrain names.
type drainTargets struct {
	isUndrain bool
	host      string // -host, as canonicalHost returns it

	everything services.Records // in services.DefaultDir; nil until it is needed
}

func (t *drainTargets) addFlags(fs *flag.FlagSet) {
	fs.Func("host", "all instances at this `host`: the one in their address, or in their OWNER", t.setHost)
}

func (t *drainTargets) setHost(text string) error {
	if in, err := services.ParseInstance([]byte(text)); err != nil || in.Port != 0 {
		return fmt.Errorf("%.80q is not the name or the IP address of a machine, without a port", text)
	}
	if t.host != "" {
		return errors.New("it is there twice: run the command once for each host")
	}
	t.host = canonicalHost(text)
	return nil
}

// find returns the paths of the instances, each once.
func (t *drainTargets) find(ctx context.Context, inv *subcmd.Invocation, args []string) (files []string, _ error) {
	switch {
	case (t.host == "") == (len(args) == 0):
		return nil, subcmd.UsageError("name either instances, as in web/a, or a machine with -host")
	case t.host != "":
		return t.findAtHost(ctx, inv)
	}

	for _, arg := range args {
		found, err := t.findNamed(ctx, inv, arg)
		if err != nil {
			return nil, err
		}
		for _, file := range found {
			if !slices.Contains(files, file) {
				files = append(files, file)
			}
		}
	}
	return files, nil
}

// findNamed returns the instances that an argument stands for. Its own path comes first, so that no
// guess overrides it. If nothing else matches, that path may be of a server that registers later.
func (t *drainTargets) findNamed(ctx context.Context, inv *subcmd.Invocation, arg string) ([]string, error) {
	file, pathErr := servicePath(arg)
	if pathErr == nil {
		all, err := readInstances(ctx, inv, file)
		if r := all.At(file); r.IsRegistered() || t.isUndrain && r.DrainMark.Exists() {
			return []string{file}, err
		}
		if err != nil && !errors.Is(err, client.ErrPermission) { // the user may have a right for the real path
			return nil, err
		}
	}

	candidates, err := t.readCandidates(ctx, inv, file, pathErr == nil)
	if err != nil {
		return nil, err
	}
	var found []string
	for _, r := range candidates {
		if (r.IsRegistered() || t.isUndrain) && isOtherNameOf(arg, r) {
			inv.Report("%s stands for %s", arg, r.Path)
			found = append(found, r.Path)
		}
	}
	switch {
	case found != nil:
		return found, nil
	case pathErr != nil:
		return nil, pathErr
	}
	return []string{file}, checkNoDirectory(ctx, inv, file)
}

// readCandidates returns the instances in services.DefaultDir, and those next to a file elsewhere,
// as far as the user may read them.
func (t *drainTargets) readCandidates(
	ctx context.Context, inv *subcmd.Invocation, file string, isValid bool,
) ([]*services.Record, error) {
	var neighbours services.Records
	isElsewhere := isValid && !strings.HasPrefix(file, services.DefaultDir+"/")
	err := t.readEverything(ctx, inv)
	if isElsewhere && (err == nil || errors.Is(err, client.ErrPermission)) {
		neighbours, err = readInstances(ctx, inv, subcmd.DirPrefix(path.Dir(file))+"*")
	}
	if errors.Is(err, client.ErrPermission) {
		err = nil
	}
	return append(t.everything.Sorted(), neighbours.Sorted()...), err
}

func (t *drainTargets) readEverything(ctx context.Context, inv *subcmd.Invocation) (err error) {
	if t.everything == nil {
		t.everything, err = readInstances(ctx, inv, services.DefaultDir+"/**")
	}
	return err
}

// isOtherNameOf reports whether a name is a spelling of an instance's path, as in services/web/a,
// /web/a and Web/A, or its address, as in web/10.0.0.1:80, 10.0.0.1:80 and web/10.0.0.1.
func isOtherNameOf(name string, r *services.Record) bool {
	isSpellingOf := func(short, file string) bool {
		return strings.EqualFold(short, file) || strings.EqualFold(services.DefaultDir+short, file)
	}
	name = path.Clean("/" + name)
	if isSpellingOf(name, r.Path) {
		return true
	}

	dir, address := path.Dir(name), path.Base(name)
	if dir != "/" && !isSpellingOf(dir, path.Dir(r.Path)) {
		return false
	}
	want, err := services.ParseInstance([]byte(address))
	if err != nil || want.Port == 0 && !want.Addr.IsValid() { // a plain word is the name of an instance
		return false
	}
	has := r.Status().Parsed
	return has != nil && has.Addr == want.Addr && has.Name == want.Name && (want.Port == 0 || want.Port == has.Port)
}

// checkNoDirectory refuses a directory of instances.
func checkNoDirectory(ctx context.Context, inv *subcmd.Invocation, file string) error {
	for _, dir := range []string{"", ctl.Unhealthy} {
		switch _, rev, err := inv.Client.Stat(ctx, dir+file); {
		case err != nil:
			return err
		case rev == client.Dir || file == services.DefaultDir:
			return notInstanceError(file)
		}
	}
	return nil
}

func notInstanceError(dir string) error {
	return subcmd.ErrorLike(client.ErrIsDir, "%s is no instance; to list its instances: doozer services %[1]s", dir)
}

// findAtHost returns the instances of -host.
func (t *drainTargets) findAtHost(ctx context.Context, inv *subcmd.Invocation) (files []string, _ error) {
	if err := t.readEverything(ctx, inv); err != nil {
		return nil, err
	}
	sessions, err := inv.SessionsIn(ctx, ctl.Sessions, nil)
	if err != nil {
		return nil, err
	}

	var unknown []string // no server runs, or its value is too long for the note of an unlisted file
	for _, r := range t.everything.Sorted() {
		s := r.Status()
		if s.Owner, err = ownerOf(ctx, sessions, s.Session); err != nil {
			return nil, err
		}
		switch isAtHost := slices.Contains(hostsOf(&s), t.host); {
		case isAtHost && r.Listed.IsPlace():
			inv.Warn("%s is left as it is: it is a place in a lock or an election", r.Path)
		case isAtHost:
			files = append(files, r.Path)
		case !s.Listed && s.Address == "" && r.DrainMark.Exists() == t.isUndrain:
			unknown = append(unknown, r.Path)
		}
	}

	if unknown != nil {
		inv.Warn("-host leaves out %s without a known address, such as %s: see doozer services",
			cli.Plural(len(unknown), "instance", "instances"), unknown[0])
	}
	if files == nil {
		return nil, subcmd.ErrorLike(client.ErrNoEnt,
			"no instance that you can see has the host %s in its ADDRESS or OWNER: see doozer services", t.host)
	}
	return files, nil
}

// hostsOf returns the hosts in an instance's address and in its owner, as in server[71]@h1. Without
// an address, its name counts, as in web/h1 or web/10.0.0.1:80.
func hostsOf(s *services.Status) []string {
	hosts := []string{canonicalHost(s.Instance)}
	if s.Parsed != nil {
		hosts[0] = canonicalHost(s.Address)
	}
	if at := strings.LastIndexByte(s.Owner, '@'); at >= 0 {
		hosts = append(hosts, canonicalHost(s.Owner[at+1:]))
	}
	return hosts
}

// canonicalHost returns one spelling for the host of an address, or "" if there is none.
func canonicalHost(address string) string {
	in, _ := services.ParseInstance([]byte(address))
	if in.Addr.IsValid() {
		return in.Addr.String()
	}
	return in.Name
}
