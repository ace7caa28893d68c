package clients

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// startHealingDrivers starts one process for each language, which has all its services, and returns the
// URLs by language. A driver takes these calls, with the arguments of site.openService:
//
//	open     starts a service with a mirror, a discovery, a registration and a loop over leaders
//	state    returns what the mirror, the discovery and the loop show, from memory
//	problem  returns the problem of the mirror
//	get      reads the value with a plain call
//	try      is get with a time limit of a second; only Python and TypeScript need it
//
// The last three return an error as its text, after "denied: " if it has the type for that.
func startHealingDrivers(t *testing.T) map[string]string {
	usePython(t)
	drivers := make(map[string]string)
	for language, cmd := range map[string]*exec.Cmd{
		"go":         exec.Command(buildProgram(t, ".", "./testdata/healing") + "/healing"),
		"python":     exec.Command("python3", pythonTests+"healing_driver.py"),
		"typescript": exec.Command("node", webtest.BundleTypeScript(t, "tests/healing_driver.mjs")+"/healing_driver.mjs"),
	} {
		cmd.Env = slices.DeleteFunc(os.Environ(), func(pair string) bool { return strings.HasPrefix(pair, "DOOZER") })
		p := require.Value(testcluster.Start("the driver for "+language, cmd))(t)
		t.Cleanup(p.Kill)
		assert.Equal(t, nil, p.Await(t.Context(), "it listens", func() bool { return strings.HasSuffix(p.Stdout.String(), "\n") }))
		drivers[language] = strings.TrimSpace(p.Stdout.String())
	}
	return drivers
}

// A service is one client of a driver.
type service struct {
	secretSource
	language string
	target   string // the URL of its calls, up to the call's name
}

func (v service) id() string { return v.language + "-" + v.name }

// openService starts a service with the site's present secret.
func (s *site) openService(language, driver string, source secretSource) (service, error) {
	v, m := service{secretSource: source, language: language}, s.Machines[0]
	values := map[string]string{"dir": s.folder, "uri": m.Addr + "," + m.URL, "secret": s.secret(), "variable": "DOOZER_USER"}
	ca := s.folder + "/ca.pem"
	if s.rotation.node == nodeWithoutTLS {
		ca, values["variable"] = "", "DOOZER_RWSECRET"
	}
	env := slices.DeleteFunc(strings.Fields(source.env), func(pair string) bool { return ca == "" && strings.Contains(pair, "TLSCA") })
	query := url.Values{"dir": {s.dir}, "id": {v.id()}}
	v.target = driver + "/?" + query.Encode() + "&call="

	args := url.Values{"addr": {m.Addr}, "url": {m.URL}, "secret": {s.secret()}, "ca": {ca}, "service": {s.name}}
	for _, pair := range env {
		args.Add("env", os.Expand(pair, func(name string) string { return values[name] }))
	}
	return v, s.expect(v, "open&"+args.Encode(), "")
}

// forAll calls check for each service, until one fails.
func (s *site) forAll(check func(service) error) error {
	for _, v := range s.services {
		if err := check(v); err != nil {
			return fmt.Errorf("%s: %w", v.id(), err)
		}
	}
	return nil
}

func (s *site) expect(v service, call, want string) error {
	got, err := askDriver(s.ctx, v.target+call)
	name, _, _ := strings.Cut(call, "&")
	return cmp.Or(err, unless(got == want, "%s returned %q, not %q", name, got, want))
}

// publish gives the file, the instance "marker" and the leader a new value, and deletes the files of the
// registrations. So each part of a service has to reach the cluster again.
func (s *site) publish() error {
	s.value = fmt.Sprint("v", s.changes)
	s.changes++
	services := "/services/" + s.name
	listed, err := s.files(services + "/*")
	for _, f := range listed {
		err = errors.Join(err, s.await(func() error { return s.admin.Del(s.ctx, f.Path, client.Clobber) }))
	}
	err = errors.Join(err, s.set(s.dir+"value", s.value), s.set(path.Join(services, "marker"), s.value+":80"))
	if s.rival != nil {
		err = errors.Join(err, s.rival.Resign(s.ctx))
	}
	return errors.Join(err, s.await(func() error {
		session, err := s.admin.NewSession(s.ctx)
		if err == nil {
			s.rival, err = s.admin.Election(s.dir+"boss").Campaign(s.ctx, session, []byte(s.value))
		}
		return err
	}))
}

func stateOf(value string) string {
	return "mirror=" + value + " discovery=" + value + " leader=" + value
}

// awaitWorking waits until a service has the latest change, and is listed. The plain call comes last,
// because it could heal the login for the other parts.
func (s *site) awaitWorking(v service) error {
	return cmp.Or(
		s.await(func() error { return s.expect(v, "state", stateOf(s.value)) }),
		s.awaitValues("/services/"+s.name+"/"+v.id(), "127.0.0.1:80"),
		s.await(func() error { return s.expect(v, "problem", "") }),
		s.await(func() error { return s.expect(v, "get", s.value) }))
}

// awaitError waits until a call has an error that begins with prefix and contains cause.
func (s *site) awaitError(v service, call, prefix, cause string) error {
	return s.await(func() error {
		got, err := askDriver(s.ctx, v.target+call)
		fits := strings.HasPrefix(got, prefix) && strings.Contains(strings.ToLower(got), cause)
		return cmp.Or(err, unless(fits, "%s returned %q, not %s…%s", call, got, prefix, cause))
	})
}

// awaitDenial waits until the mirror and a plain call say that the secret is refused. The service has to keep
// the state with value.
func (s *site) awaitDenial(v service, value string) error {
	return cmp.Or(s.awaitError(v, "problem", "denied: ", "secret"), s.awaitError(v, "get", "denied: ", "secret"),
		s.expect(v, "state", stateOf(value)))
}
