package api_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// fleet is a node with the sessions S and T, whose clock a test sets.
type fleet struct {
	*apitest.Node
	t   *testing.T
	now time.Time
	// cross, if it is set, runs once between the plan of the next write and its commit.
	cross func()
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{t: t, now: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)}
	tree, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	f.Node = &apitest.Node{Tree: tree, Clock: func() time.Time { return f.now }}
	f.Append(f.must(store.EncodeSet(ctl.Format, []byte(fmt.Sprint(store.Format)), store.Clobber)))
	f.put(ctl.Sessions+"/S", "1 server[1]@s")
	f.put(ctl.Sessions+"/T", "1 server[2]@t")
	return f
}

func (f *fleet) must(mutation []byte, err error) []byte {
	f.t.Helper()
	assert.Equal(f.t, nil, err)
	return mutation
}

// Propose implements api.Node.
func (f *fleet) Propose(ps []api.Proposal) {
	if cross := f.cross; cross != nil {
		f.cross = nil
		cross()
	}
	f.Node.Propose(ps)
}

func (f *fleet) apply(step store.Step) {
	f.t.Helper()
	from := origin.Origin{Time: f.now}
	step.Rev, step.Fields = store.Clobber, from.AppendFields(nil)
	_, errs := f.Append(f.must(store.EncodeStep(&step)))
	assert.Equal(f.t, nil, errs[0])
}

func (f *fleet) put(path, value string) {
	f.apply(store.Step{Kind: store.Set, Path: path, Value: []byte(value)})
}

func (f *fleet) remove(path string) { f.apply(store.Step{Kind: store.Del, Path: path}) }

func (f *fleet) addUser(name, rules string) {
	secret, err := rights.NewSecret("1", password)
	assert.Equal(f.t, nil, err)
	f.put(rights.FilePath(name), secret.String()+"\n"+rules)
}

// as returns the server of a request by a user, or by an administrator if user is "".
func (f *fleet) as(user string) *api.Instances {
	in := &api.Instances{Node: f, Store: f.Tree, Write: api.Write{Author: "10.0.0.9"}}
	if user != "" {
		in.Write.Who, _ = f.Users().LoginByName(user)
		in.Write.Author = user + "@10.0.0.9"
	}
	return in
}

// registrant is a program that registers an instance, and sends the revision of its previous answer.
type registrant struct {
	f    *fleet
	user string
	services.Registration
}

func (f *fleet) server(name, session, value string) *registrant {
	s := &registrant{f: f}
	s.Path, s.Session, s.Value = "/services/"+name, session, []byte(value)
	return s
}

func (s *registrant) send() (*proto.RegistrationState, error) {
	state, err := s.f.as(s.user).Register(s.f.t.Context(), &s.Registration)
	if err == nil && !s.DryRun {
		s.Since = state.Rev
	}
	return state, err
}

// expect sends the request, and compares the answer with want and with the tree. A repetition must not write.
func (s *registrant) expect(want services.State) *registrant {
	s.f.t.Helper()
	for attempt := range 2 {
		before := s.f.Tree.View().Applied()
		state, err := s.send()
		assert.Equal(s.f.t, nil, err)
		assert.Equal(s.f.t, want, services.State(state.State))
		assert.T(s.f.t, attempt == 0 || s.f.Tree.View().Applied() == before, "a repetition has written")
		link, _ := s.f.Tree.View().Get(ctl.Links + state.Watch)
		assert.Equal(s.f.t, s.Session, string(link))
	}
	return s.is(want)
}

// is checks the instance's state in the tree.
func (s *registrant) is(want services.State) *registrant {
	s.f.t.Helper()
	assert.Equal(s.f.t, want, s.record().Status().State, s.Path)
	return s
}

func (s *registrant) record() *services.Record { return services.ReadRecord(s.f.Tree.View(), s.Path) }

func (s *registrant) fails(want proto.Reason) {
	s.f.t.Helper()
	_, err := s.send()
	assert.NotEqual(s.f.t, nil, err)
	_, reason := api.Describe(err)
	assert.Equal(s.f.t, want, reason, err)
}

func (f *fleet) drain(user string, q proto.DrainRequest) *proto.DrainResult {
	f.t.Helper()
	q.Force = true
	result, err := f.as(user).Drain(f.t.Context(), q, nil)
	assert.Equal(f.t, nil, err)
	return result
}

func (s *registrant) drain(ends bool) *registrant {
	s.f.t.Helper()
	s.f.drain("", proto.DrainRequest{Paths: []string{s.Path}, End: ends})
	return s
}

// Libraries of release 1.11.0 read and write the same files.
func TestFilesOfARegistration(t *testing.T) {
	s := newFleet(t).server("web/a", "S", "h:1")
	expectFile := func(path, value, note string) {
		t.Helper()
		file, _ := s.f.Tree.View().File(path)
		r := s.record()
		assert.Equal(t, []string{value, note}, []string{string(file.Value), string(origin.Note(file.Fields))})
		assert.T(t, r.Listed.Exists() != r.Unlisted.Exists())
	}
	s.expect(services.NoCheck)
	expectFile(s.Path, "h:1", "")
	s.Check = proto.CheckPassing
	s.expect(services.Healthy)
	expectFile(s.Path, "h:1", "health-check:")
	s.Check, s.Output = proto.CheckFailing, "disk\n full"
	s.expect(services.Unhealthy)
	expectFile(ctl.Unhealthy+s.Path, "disk full", "health-check:h:1")
	s.drain(false).expect(services.Drained)
	expectFile(ctl.Unhealthy+s.Path, "drained: out of rotation; disk full", "health-check:h:1")
	s.drain(true).is(services.Unhealthy)
	s.Output = "drained: out of rotation"
	s.expect(services.Unhealthy)
}

func TestWarningKeepsAnInstanceListed(t *testing.T) {
	for _, keep := range []bool{false, true} {
		s := newFleet(t).server("web/a", "S", "h:1")
		s.Check = proto.CheckPassing
		s.expect(services.Healthy).Keep = keep
		s.Check, s.Output = proto.CheckWarning, "disk\n81%"
		listed := s.expect(services.Warning).record().Listed
		assert.Equal(t, []string{"h:1", "disk 81%"}, []string{string(listed.Value), s.record().Status().Reason})

		// A new reason wakes no caller, and fits into the note whatever its characters.
		s.Output = strings.Repeat("<", 500)
		assert.Equal(t, listed.Rev, s.expect(services.Warning).record().Listed.Rev)
		assert.Equal(t, s.Output, s.record().Status().Reason)

		s.drain(false).is(services.Drained).drain(true).is(services.Warning)
		s.Check = proto.CheckFailing
		s.expect(services.Unhealthy).Check = proto.CheckWarning
		s.expect(services.Warning)
		s.Check, s.Output = proto.CheckPassing, ""
		assert.Equal(t, "", s.expect(services.Healthy).record().Status().Reason)
	}
}

func TestLargeMetadataLeavesAnInstanceListed(t *testing.T) {
	f := newFleet(t)
	s := f.server("web/a", "S", `{"host":"h1:1","tags":["eu"],"cert":"`+strings.Repeat("x", 70_000)+`"}`)
	state, err := s.expect(services.NoCheck).send()
	assert.Equal(t, nil, err)
	assert.Equal(t, services.ErrLargeMeta.Error(), state.Notice)
	status := services.ReadRecords(f.Tree.View(), s.Path).Statuses()[0]
	assert.T(t, status.Meta == nil && strings.HasSuffix(status.Reason, state.Notice), status.Reason)

	// The file of an unhealthy instance has no room for the value, but the drain of its host finds it.
	s.Check = proto.CheckFailing
	status = s.expect(services.Unhealthy).record().Status()
	assert.T(t, status.Address == "h1:1" && status.HasTag("eu"), status)
	f.drain("", proto.DrainRequest{Host: "h1"})
	s.is(services.Drained)
	f.drain("", proto.DrainRequest{Host: "h1", End: true})
	s.Check = proto.CheckPassing
	assert.Equal(t, s.Value, s.expect(services.Healthy).record().Listed.Value)
}

func TestDrainMovesTheFileAtOnce(t *testing.T) {
	for check, state := range map[proto.CheckResult]services.State{"": services.NoCheck, "passing": services.Healthy} {
		s := newFleet(t).server("web/a", "S", "h:1")
		s.Check = check
		s.expect(state).drain(false).is(services.Drained).drain(true).is(state)
		before := s.f.Tree.View().Applied()
		s.expect(state)
		assert.Equal(t, before, s.f.Tree.View().Applied())
	}
}

func TestDrainKeepsLongAndRewrittenValues(t *testing.T) {
	f := newFleet(t)
	long := `{"host":"h:1","more":"` + strings.Repeat("x", 600) + `"}`
	f.server("web/long", "S", long).expect(services.NoCheck).drain(false).is(services.Drained).
		drain(true).is(services.Drained).expect(services.NoCheck)

	for i, own := range []string{"h:2", long} {
		s := f.server(fmt.Sprint("web/", i), "S", "h:1").expect(services.NoCheck)
		f.put(s.Path, own)
		s.drain(false).Keep = true
		state, err := s.send()
		assert.Equal(t, nil, err)
		assert.Equal(t, own, string(state.Kept))
		s.Value = state.Kept
		s.is(services.Drained).drain(true).expect(services.NoCheck)
	}
}

func TestSuccessorsAndPredecessors(t *testing.T) {
	f := newFleet(t)
	first := f.server("web/a", "S", "h:1").expect(services.NoCheck)
	second := f.server("web/a", "T", "h:2")
	second.Take = proto.TakeFree
	second.fails(proto.ReasonReplaced)
	second.Take, second.Check = proto.TakeAny, proto.CheckFailing
	second.expect(services.Unhealthy)
	first.fails(proto.ReasonReplaced)
	f.remove(ctl.Sessions + "/T")
	first.expect(services.NoCheck)

	// The program's own earlier session is no successor: not after a lost answer, and not after a drain.
	f.put(ctl.Sessions+"/T", "1")
	since := first.Since
	first.Value = []byte("h:3")
	first.expect(services.NoCheck)
	first.Session, first.Since = "T", since
	first.expect(services.NoCheck).drain(false).Session = "S"
	first.expect(services.Drained).drain(true)

	// A plain file with the registered value is a copy.
	f.remove(first.Path)
	f.put(first.Path, "h:3")
	first.expect(services.NoCheck)
	f.remove(first.Path)
	f.put(first.Path, "h:4")
	first.fails(proto.ReasonReplaced)
}

func TestTakeFromAnAbandonedSession(t *testing.T) {
	f := newFleet(t)
	f.server("web/a", "S", "h:1").expect(services.NoCheck)
	next, renewed := f.server("web/a", "T", "h:1"), f.now
	next.Take = proto.TakeAbandoned
	for _, age := range []time.Duration{0, proto.DefaultLease / 2, time.Hour} { // the last one follows an outage
		f.now = renewed.Add(age)
		next.fails(proto.ReasonReplaced)
	}
	f.now = renewed.Add(proto.DefaultLease * 3 / 4)
	next.DryRun = true
	state, err := next.send()
	assert.Equal(t, nil, err)
	assert.Equal(t, &proto.Predecessor{Address: "h:1", Owner: "server[1]@s", Abandoned: true}, state.Predecessor)
	next.DryRun = false
	next.expect(services.NoCheck)
}

func TestUnusableAddresses(t *testing.T) {
	f := newFleet(t)
	for _, value := range []string{
		"0.0.0.0:80", "0.0.0.0", "[::]:80", "::ffff:0.0.0.0", ":80", "*:80", "10.0.0.1:0", "10.0.0.1:65536",
		`{"host":"0.0.0.0","port":80}`, " \"0.0.0.0:80\"\n",
	} {
		s := f.server("web/a", "S", value)
		s.fails(proto.ReasonUnusable)
		s.Path = "/other/a"
		s.expect(services.Unusable)
	}
	for _, value := range []string{"", "http://h/", "shard:0", ":ready", `{"url":"x"}`, "unix:/run/x", "[fe80::1%eth0]:80", "db1"} {
		state, err := f.server("web/a", "S", value).send()
		assert.Equal(t, nil, err, value)
		assert.T(t, state.Listed && state.Warning != "", value)
	}
}

func TestRegistrationsWithoutRoomForAMark(t *testing.T) {
	f := newFleet(t)
	f.put(ctl.Drained+"/services/web/a/80", "")
	f.put(ctl.Drained+"/services/db", "")
	f.server("web/a", "S", "h:1").expect(services.NoCheck)
	f.server("db/a", "S", "h:1").expect(services.NoCheck)
	longest := strings.Repeat("x", store.MaxPath-len(ctl.Links+"/services/web/"))
	f.server("web/"+longest, "S", "h:1").expect(services.NoCheck)
}

func TestRegistrationFollowsPermissions(t *testing.T) {
	f := newFleet(t)
	f.addUser("web", "write /services/web/**")
	s := f.server("db/a", "S", "h:1")
	s.user = "web"
	s.fails(proto.ReasonDenied)
	s.Path = "/services/web/a"
	s.expect(services.NoCheck)

	f.addUser("web", "read /services/web/**\nwrite /other")
	s.expect(services.NoCheck)
	f.put(ctl.Drained+s.Path, "")
	s.fails(proto.ReasonNotUnlisted)
	s.Session = "ended"
	_, err := s.send()
	assert.T(t, errors.Is(err, api.ErrNoSession), err)
}

func TestRegistrationPlansAgainAfterADrain(t *testing.T) {
	f := newFleet(t)
	s := f.server("web/a", "S", "h:1")
	f.cross = func() { f.drain("", proto.DrainRequest{Paths: []string{s.Path}, New: true}) }
	s.expect(services.Drained)
}

func TestNewInstancesInheritTheDrainOfTheirHost(t *testing.T) {
	f := newFleet(t)
	f.addUser("web", "write /services/web/**")
	old := f.server("db/old", "S", "h1:1").expect(services.NoCheck)
	f.drain("", proto.DrainRequest{Host: "h1", Reason: "bad RAM", TTLMS: time.Hour.Milliseconds()})
	f.remove(ctl.Unhealthy + old.Path)

	s := f.server("web/new", "S", "H1:2")
	s.user = "web"
	d := s.expect(services.Drained).record().Drains()[0]
	assert.Equal(t, []string{"h1", "s", "bad RAM", "10.0.0.9"}, []string{d.Host, d.Alias, d.Reason, d.By})
	assert.T(t, s.record().DrainMark.HasTTL())
	assert.Equal(t, "drain", services.DrainVerbOf(ctl.Drained+s.Path, false, s.record().DrainMark.Fields))
	moving := f.server("web/moving", "S", "h2:1").expect(services.NoCheck)
	moving.Value = []byte("h1:3")
	moving.expect(services.Drained)

	// An operator can exempt one instance.
	f.drain("", proto.DrainRequest{Host: "h1", Paths: []string{s.Path}, End: true})
	s.Check = proto.CheckPassing
	s.expect(services.Healthy)

	f.drain("", proto.DrainRequest{Host: "h1", End: true})
	moving.is(services.NoCheck)
	f.server("web/later", "S", "h1:4").expect(services.NoCheck)
}

func TestDrainOfAHostCoversOnlyWhatItsAuthorMayWrite(t *testing.T) {
	f := newFleet(t)
	f.addUser("web", "write /services/web/**")
	s := f.server("web/a", "S", "h1:1").expect(services.NoCheck)
	f.drain("web", proto.DrainRequest{Host: "h1"})
	f.server("db/a", "S", "h1:2").expect(services.NoCheck)

	// Neither an administrator's write of the mark nor its registration widens the drain.
	s.drain(false)
	f.server("web/b", "S", "h1:3").expect(services.Drained)
	f.server("db/b", "S", "h1:4").expect(services.NoCheck)
}

func TestRegistrationsThatCrossTheDrainOfTheirHost(t *testing.T) {
	for _, ends := range []bool{false, true} {
		for _, isDrainFirst := range []bool{false, true} {
			f := newFleet(t)
			f.server("web/a", "S", "h1:1").expect(services.NoCheck)
			if ends {
				f.drain("", proto.DrainRequest{Host: "h1"})
			}
			s := f.server("web/b", "T", "h1:2")
			outer := func() { f.drain("", proto.DrainRequest{Host: "h1", End: ends}) }
			f.cross = func() {
				_, err := s.send()
				assert.Equal(t, nil, err)
			}
			if isDrainFirst {
				outer, f.cross = f.cross, outer
			}
			outer()
			s.is(map[bool]services.State{false: services.Drained, true: services.NoCheck}[ends])
		}
	}
}

func TestRepeatedRequestForManyDrainsHappensOnce(t *testing.T) {
	f := newFleet(t)
	const many = 200
	for i := range many {
		f.server(fmt.Sprint("web/", i), "S", "h1:1").expect(services.NoCheck)
	}
	stamp, _ := f.Tree.View().Stamp()
	id, err := api.NewWriteID(nil, []byte(writeID), stamp.Append(nil))
	assert.Equal(t, nil, err)
	drain := func() *proto.DrainResult {
		in := f.as("")
		in.Write.ID = id
		result, err := in.Drain(t.Context(), proto.DrainRequest{Host: "h1", Force: true}, nil)
		assert.Equal(t, nil, err)
		return result
	}
	listed := func() int {
		n, _ := f.Tree.View().Stat("/services/web")
		return n
	}

	f.cross = func() { f.put("/services/web/0", "h1:2") }
	first := drain()
	assert.Equal(t, []int{many, 0}, []int{len(first.Instances), listed()})
	assert.Equal(t, many, len(f.drain("", proto.DrainRequest{Host: "h1", End: true}).Instances))
	assert.Equal(t, first, drain())
	assert.Equal(t, many, listed())
}
