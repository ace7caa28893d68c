package coordination

import (
	"context"
	"errors"
	"flag"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/rights/own"
	"github.com/ha/doozer/proto"
)

const allInstances = services.DefaultDir + "/**"

// drainTargets finds the instances that the command line of drain or undrain names.
type drainTargets struct {
	isUndrain bool
	host      string // -host, as services.CanonicalHost returns it

	byGlob map[string]services.Records // the instances that readOnce has read
}

func (t *drainTargets) addFlags(fs *flag.FlagSet) {
	fs.Func("host", "all instances in /services at this `host`: the one in their address, or in their OWNER", t.setHost)
}

func (t *drainTargets) setHost(text string) error {
	host, err := services.ParseHost(text)
	if err != nil {
		return err
	}
	if t.host != "" {
		return errors.New("the flag was given twice: run the command once for each host")
	}
	t.host = host
	return nil
}

// find returns the paths of the instances that the arguments name, each once. The node finds those of -host.
func (t *drainTargets) find(ctx context.Context, inv *subcmd.Invocation, args []string) (files []string, _ error) {
	switch {
	case (t.host == "") == (len(args) == 0):
		return nil, subcmd.UsageError("name either instances, as in web/a, or a machine with -host")
	case t.host != "":
		return nil, nil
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

// findNamed returns the paths of the instances that an argument names. An instance that is registered at
// exactly that path wins over other spellings and addresses. If nothing matches, findNamed returns the
// path itself, where a server may register later. For undrain it returns both that path, if it is
// drained, and the instances that drain would choose.
func (t *drainTargets) findNamed(ctx context.Context, inv *subcmd.Invocation, arg string) ([]string, error) {
	var found []string
	file, pathErr := servicePath(arg)
	if pathErr == nil {
		all, err := readInstances(ctx, inv, file)
		switch r := all.At(file); {
		case r.IsRegistered():
			return []string{file}, err
		// Go on after a permission error: arg may be another name for a path that the user may read.
		case err != nil && !errors.Is(err, client.ErrPermission):
			return nil, err
		case t.isUndrain && r.DrainMark.Exists():
			found = []string{file}
		}
	}
	hasOwnMark := found != nil

	candidates, err := t.readCandidates(ctx, inv, arg)
	if err != nil {
		return nil, err
	}
	for _, r := range candidates.Sorted() {
		isWanted := r.IsRegistered() || t.isUndrain && !hasOwnMark
		if isWanted && isOtherNameOf(arg, r) {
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
	return []string{file}, t.checkUnknown(ctx, inv, file)
}

// readCandidates returns the instances that arg may name by address or in another spelling, as far as
// the user may read them. If a server is registered in the argument's directory, it reads no other
// service.
func (t *drainTargets) readCandidates(
	ctx context.Context, inv *subcmd.Invocation, arg string,
) (services.Records, error) {
	candidates := make(services.Records)
	add := func(glob string) error {
		all, err := t.readOnce(ctx, inv, glob)
		if errors.Is(err, client.ErrPermission) {
			return nil
		}
		maps.Copy(candidates, all)
		return err
	}

	for _, dir := range directoriesOf(arg) {
		if err := add(subcmd.DirPrefix(dir) + "*"); err != nil {
			return nil, err
		}
	}
	for _, r := range candidates {
		if r.IsRegistered() && path.Dir(r.Path) != "/" {
			return candidates, nil
		}
	}
	return candidates, add(allInstances)
}

// directoriesOf returns the directories that an argument can name: /web and /services/web for /web/a.
func directoriesOf(arg string) (dirs []string) {
	file, err := servicePath(arg)
	if err != nil || path.Dir(file) == services.DefaultDir {
		return nil
	}
	dirs = []string{path.Dir(file)}
	if dirs[0] != "/" && !strings.HasPrefix(file, services.DefaultDir+"/") {
		dirs = append(dirs, services.DefaultDir+dirs[0])
	}
	return dirs
}

// readOnce returns the service instances that match glob. It caches the result, since several arguments
// may need the same glob.
func (t *drainTargets) readOnce(ctx context.Context, inv *subcmd.Invocation, glob string) (services.Records, error) {
	if all, has := t.byGlob[glob]; has {
		return all, nil
	}
	all, err := readInstances(ctx, inv, glob)
	if err != nil {
		return nil, err
	}
	if t.byGlob == nil {
		t.byGlob = make(map[string]services.Records)
	}
	t.byGlob[glob] = all
	return all, nil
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

// checkUnknown returns an error if undrain names a path that has neither a server nor a mark. The node would
// accept it, as it accepts the deletion of a missing file. For a directory, the node's refusal is the error.
func (t *drainTargets) checkUnknown(ctx context.Context, inv *subcmd.Invocation, file string) error {
	if !t.isUndrain {
		return nil
	}
	if _, err := sendDrains(ctx, inv, proto.DrainRequest{Paths: []string{file}, End: true, DryRun: true}); err != nil {
		return err
	}
	return subcmd.ErrorLike(client.ErrNoEnt, "%s is neither registered nor drained", file)
}

// warnOfHiddenInstances warns if the user's permissions can hide an instance from -host. Only the
// permissions decide that, so the warning does not reveal whether there is such an instance.
func warnOfHiddenInstances(ctx context.Context, inv *subcmd.Invocation) error {
	has, err := own.Rights(ctx, inv.Client)
	if err != nil || has != proto.RightsRules {
		return err
	}
	if seesAll, _ := own.MayReadAll(ctx, inv.Client, services.DefaultDir); !seesAll { // also warn if the request fails
		inv.Warn("-host leaves out the instances that this user may not read, if there are any")
	}
	return nil
}

// reportHost tells the user which files -host has left out, and which it has found by their other host. It
// returns an error if it has found none.
func (t *drainTargets) reportHost(ctx context.Context, inv *subcmd.Invocation, result *proto.DrainResult) error {
	if t.host == "" {
		return nil
	}
	if err := warnOfHiddenInstances(ctx, inv); err != nil {
		return err
	}
	for _, in := range result.Instances {
		if i := slices.IndexFunc(in.Ended, func(d proto.Drain) bool { return d.Alias == t.host }); i >= 0 && t.isUndrain {
			inv.Report("%s was drained with -host %s, which %s stands for", in.Path, subcmd.QuotedWord(in.Ended[i].Host), t.host)
		}
	}
	for _, file := range result.Contenders {
		inv.Warn("%s is left as it is: it is a contender's file in a lock or an election", file)
	}
	if unknown := result.WithoutHost; unknown != nil {
		inv.Warn("-host leaves out %s without a known address, such as %s: see doozer services",
			cli.Plural(len(unknown), "instance", "instances"), unknown[0])
	}
	if len(result.Instances)+len(result.PlainFiles) == 0 {
		return subcmd.ErrorLike(client.ErrNoEnt,
			"no instance that you can see has the host %s in its ADDRESS or OWNER: see doozer services", t.host)
	}
	return nil
}
