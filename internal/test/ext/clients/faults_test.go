package clients

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ha/doozer/internal/test/kit/stalls"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A faultCase is a sequence of calls and faults in which all clients behave alike. It has its own
// directory, with the file "value", the election "boss" and the registered server "server".
type faultCase struct {
	name     string
	httpOnly bool
	lease    time.Duration // of sessions. Unless it is 0 or shortLease, the case has its own node
	ownUser  bool
	timeout  time.Duration // of an HTTP client's requests, and of a write; by default a minute
	steps    []faultStep
}

// shortLease leaves a busy machine 4.5 s for a renewal at a second node.
const shortLease = 18 * time.Second

// longLease leaves a busy machine 42 s for a renewal that needs a new connection, or a restart.
const longLease = 90 * time.Second

// faultCases returns the table for all clients. goDriver defines the calls.
func faultCases() []faultCase {
	type steps = []faultStep
	return []faultCase{
		{name: "silent node/read", steps: steps{
			call("get", "old"), silenceNode, call("get", "old")}},
		{name: "silent node/reads that the caller gives up", steps: steps{
			call("get", "old"), silenceNode, call("poll-get", "old")}},
		{name: "silent node/watch", steps: steps{
			call("watch", ""), silenceNode, writeValue, call("next-change", "new")}},
		{name: "silent node/polled watch", steps: steps{
			call("watch", ""), silenceNode, writeValue, call("poll-change", "new")}},
		{name: "silent node/mirror", steps: steps{
			call("mirror", ""), silenceNode, writeValue, call("await-mirror", "new")}},
		{name: "silent node/standby", timeout: time.Hour, steps: steps{
			rivalLeads, during(call("campaign", ""), awaitFiles("boss/*", "me", "rival"), silenceNode, rivalResigns)}},
		{name: "silent node/observer", steps: steps{
			call("next-leader", "none"), silenceNode, rivalLeads, call("next-leader", "rival"),
			rivalResigns, call("next-leader", "none")}},
		{name: "silent node/polling observer", steps: steps{
			call("next-leader", "none"), silenceNode, rivalLeads, call("poll-leader", "rival")}},
		{name: "silent node/deposed leader", steps: steps{
			call("campaign", ""), silenceNode, deleteFile("boss/*"), call("await-loss", "")}},
		{name: "silent node/holder renews elsewhere", lease: longLease, steps: steps{
			call("campaign", ""), silenceNode, awaitRenewal, call("held", "true")}},

		{name: "renewal/late answers", lease: shortLease, steps: steps{
			call("campaign", ""), delayAnswers(1200 * time.Millisecond), renewsForLease,
			call("held", "true"), delayAnswers(0)}},
		{name: "renewal/lowered lease", lease: shortLease + time.Second, steps: steps{
			call("campaign", ""), setLease(shortLease), awaitRenewal, call("held", "true"),
			delayAnswers(trialLimit), setLease(shortLease / 6), expiresWithoutRenewal, call("held", "false"),
			delayAnswers(0), refuseConnections, reconnect}},
		{name: "renewal/refused in doubt", lease: shortLease, ownUser: true, steps: steps{
			call("campaign", ""), deleteUser, call("await-session-end", "")}},

		{name: "client file/rotated secret", lease: shortLease, ownUser: true, steps: steps{
			call("watch", ""), call("mirror", ""), call("campaign", ""), rotateSecret, writeValue,
			call("next-change", "new"), call("await-mirror", "new"), call("register", ""), noteServer,
			rotateSecret, call("get", "new"), awaitRenewal, call("held", "true"), serverIsUnchanged}},
		{name: "client file/wrong secret, then gone", steps: steps{
			call("get", "old"), saveWrongSecret, refuseConnections, reconnect, call("get", "old"),
			deleteClientFile, refuseConnections, reconnect, call("get", "old")}},
		{name: "client file/new CA and address", steps: steps{
			call("watch", ""), moveToNewCA, refuseConnections, writeValue,
			call("next-change", "new"), call("get", "new")}},

		{name: "lock/deleted", steps: steps{
			call("campaign", ""), deleteFile("boss/*"), call("await-loss", ""), call("held", "false"),
			call("campaign", ""), call("held", "true")}},
		{name: "lock/one of two deleted", steps: steps{
			call("lock-other", ""), call("campaign", ""), deleteFile("boss/*"), call("await-loss", ""),
			call("other-held", "true")}},
		{name: "lock/overwritten", steps: steps{
			call("campaign", ""), overwriteLock, call("await-loss", ""), awaitFiles("boss/*")}},
		{name: "lock/revived by a lossy recovery", lease: longLease, steps: steps{
			call("lock-other", ""), deleteFile("other/*"), call("campaign", ""), reviveLock(call("resign", "")),
			useFastMode, call("lock-other", ""), restartNode, awaitFiles("boss/*"), call("other-held", "true")}},

		{name: "registration/deleted", steps: steps{
			call("register", ""), deleteFile("server"), awaitFiles("server", "me"),
			deleteFile("server"), awaitFiles("server", "me")}},
		{name: "registration/session deleted", steps: steps{
			call("register", ""), deleteSession, awaitNewSession, awaitFiles("server", "me")}},
		{name: "registration/replaced", steps: steps{
			call("register", ""), rivalRegisters, call("await-end", "replaced"), awaitFiles("server", "rival")}},
		{name: "registration/failing check", steps: steps{
			call("register-sick", ""), awaitReason("the check returned false"), awaitFiles("server")}},
		{name: "registration/drain", steps: steps{
			call("register", ""), unlistedWhileDraining}},
		{name: "registration/out of rotation", steps: steps{
			call("register", ""), silenceNode, setMark, awaitReason(drainedText), awaitFiles("server"),
			deleteMark, awaitFiles("server", "me")}},
		{name: "registration/out of rotation with a new value", httpOnly: true, steps: steps{
			call("register", ""), changeServerValue, setMark, awaitReason(drainedText),
			deleteMark, awaitFiles("server", "new")}},
		{name: "registration/out of rotation at its start", steps: steps{
			setMark, call("register", ""), serverIsMissing, awaitReason(drainedText),
			rivalRegisters, call("await-end", "replaced")}},
		{name: "registration/out of rotation and sick", steps: steps{
			setMark, call("register-sick", ""), awaitReason(drainedText + "; the check returned false"),
			deleteMark, awaitReason("the check returned false"), serverIsMissing}},
		{name: "registration/no room for a mark", steps: steps{
			blockMark, call("register", ""), deleteFile("server"), awaitFiles("server", "me")}},
		{name: "registration/refused in the background", steps: steps{
			blockServerPath, call("register-background", ""), call("await-refusal", ""), call("state", "in doubt"),
			deleteFile("server/file"), awaitFiles("server", "me"), call("await-alive", "")}},

		{name: "outage/start", steps: steps{
			refuseConnections, call("register-background", ""), call("state", "in doubt"), awaitRefused(""),
			reconnect, awaitFiles("server", "me"), call("await-alive", "")}},
		{name: "outage/running program", lease: 40 * time.Second, steps: steps{
			call("mirror", ""), call("register", ""), noteServer, startClock, call("campaign", ""),
			call("next-leader", "me"), pauseNode, call("await-loss", ""), resumeNode,
			awaitFiles("boss/*"), leaseHasPassed, call("held", "false"), call("next-leader", "none"),
			call("await-alive", ""), serverIsUnchanged, writeValue, call("await-mirror", "new")}},

		proxyCase(http.StatusOK, `{"status":"maintenance"}`),
		proxyCase(http.StatusFound, "log in"),
		proxyCase(http.StatusForbidden, `{"error":"FORBIDDEN"}`),
		proxyCase(http.StatusNotFound, "no route"),
		proxyCase(http.StatusRequestTimeout, "too slow"),
		proxyCase(http.StatusTooManyRequests, "slow down"),
		proxyCase(http.StatusBadGateway, "no upstream"),
	}
}

// proxyCase returns a case in which a proxy answers by itself for a while. That is an outage: the
// mirror and its copy stay, and the release of a lock is repeated.
func proxyCase(status int, body string) faultCase {
	return faultCase{name: "proxy/" + http.StatusText(status), httpOnly: true, steps: []faultStep{
		call("mirror", ""), copyExists, call("campaign", ""), proxyAnswers(status, body),
		during(call("resign", ""), awaitRefused("/v1/watch"), awaitRefused("/v1/txn"), copyExists, reconnect),
		awaitFiles("boss/*"), writeValue, call("await-mirror", "new"),
	}}
}

// All clients pass the table against real nodes, with TLS and as a restricted user. The cases
// mostly wait, so many run at once, whatever -parallel says.
func TestClientsUnderFaults(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	shared := map[time.Duration]*faultCluster{
		0:          newFaultCluster(t, time.Hour, 3),
		shortLease: newFaultCluster(t, shortLease, 1),
	}

	var languages sync.WaitGroup
	defer languages.Wait()
	for _, language := range []string{"go", "threads", "asyncio", "uvloop", "gevent", "typescript"} {
		languages.Go(func() {
			t.Run(language, func(t *testing.T) { runFaultCases(t, language, shared) })
		})
	}
}

func runFaultCases(t *testing.T, language string, shared map[time.Duration]*faultCluster) {
	const maxRuns = 4
	connect, meter := startDriver(t, language), stalls.Measure(t)
	var cases sync.WaitGroup
	defer cases.Wait()

	// One process runs all cases of a language, and the meter does not see its backlog. So the cases
	// that depend on punctual renewals begin after the others have ended.
	all := append(faultCases(), writeCases()...)
	slices.SortStableFunc(all, func(a, b faultCase) int { return cmp.Compare(a.lease, b.lease) })
	awaitOthers := sync.OnceFunc(cases.Wait)
	for _, c := range all {
		if c.lease != 0 {
			awaitOthers()
		}
		if c.httpOnly && language == "go" {
			continue
		}
		if pythonStacks()[language] != "" && (c.httpOnly || c.lease != 0) {
			continue // these are the costly cases, and their logic is the same in each stack
		}
		cases.Go(func() {
			t.Run(c.name, func(t *testing.T) {
				// A stall of the machine rightly costs requests and sessions, so such a run is repeated.
				for runs := 1; ; runs++ {
					begun := time.Now()
					err := newTrial(t, c, shared[c.lease], language != "go").run(connect)
					if err == nil {
						return
					}
					if runs == maxRuns || errors.Is(err, errWrongResult) || !meter.StalledSince(begun) {
						t.Fatal(err)
					}
					t.Logf("after a stall: %v", err)
				}
			})
		})
	}
}
