package main

import (
	"context"
	"regexp"
	"slices"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

// agedParts returns the requests to an agedCluster. Each verb, each route and each call of etcd's API
// needs a row.
func agedParts() []agedPart {
	return []agedPart{{"verb", verbRows()}, {"HTTP", routeRows()}, {"etcd's API", etcdRows()}}
}

func ask(name, request, want string) agedStep {
	return agedStep{name: name, request: request, want: want}
}

// keeping returns the step with a pattern for agedStep.keep.
func (s agedStep) keeping(pattern string) agedStep {
	s.keep = regexp.MustCompile(pattern)
	return s
}

// readOne returns the rows of a read of one thing, at some moments. The default is the present.
func readOne(what string, s agedStep, at ...moment) []agedRow {
	return atMoments(agedRow{what: what, most: forOne, steps: []agedStep{s}}, at)
}

// readAll is readOne for a read of everything.
func readAll(what string, s agedStep, at ...moment) []agedRow {
	return atMoments(agedRow{what: what, most: forAll, steps: []agedStep{s}}, at)
}

func atMoments(r agedRow, at []moment) (rows []agedRow) {
	if len(at) == 0 {
		return []agedRow{r}
	}
	for _, r.at = range at {
		rows = append(rows, r)
	}
	return rows
}

// writeOne returns the row of requests that change one thing.
func writeOne(what string, steps ...agedStep) []agedRow {
	return []agedRow{{what: what, most: forOne, steps: steps, writes: true}}
}

// writeAll returns the row of a write that concerns many files.
func writeAll(what string, s agedStep, refill func(*agedCluster, context.Context) error) []agedRow {
	return []agedRow{{what: what, most: forAll, steps: []agedStep{s}, writes: true, refill: refill}}
}

// restricted returns the rows for the restricted user.
func restricted(rows []agedRow) []agedRow {
	for i := range rows {
		rows[i].restricted = true
	}
	return rows
}

func verbRows() []agedRow {
	var (
		statDir  = ask("STAT", `path: "/big" {at}`, "")
		entry    = ask("GETDIR", `path: "/big" offset: {middle} {at}`, "0")
		page     = ask("WALK", `path: "/big/*" page: {from: "{file}" parts: 7} limit: 10 {at}`, "value-{file}")
		revAt    = ask("REV", `time: {ms}`, "")
		watchOne = []agedStep{ask("WATCH", `path: "/app/written" {at}`, "/app/written"), ask("CANCEL", "", "")}
	)
	return slices.Concat(
		readOne("with metadata", ask("GET", `path: "/big/{file}" full: true {at}`, "value-{file}"), atPresent, recently, longAgo),
		readAll("from the journal", ask("GET", `path: "`+filePath(0)+`" rev: {forgotten} past: true`, "000000")),
		readOne("with the TTL", ask("STAT", `path: "/ttl/{expiring}" full: true`, "")),
		readOne("of `/big`", statDir, atPresent, recently, longAgo),
		readAll("of `/gone` before its deletion", ask("STAT", `path: "/gone" rev: {beforeDeletion}`, "")),
		restricted(readOne("of `/big`", statDir)),
		readOne("of one entry", entry, atPresent, recently, longAgo),
		readAll("of `/big`", ask("GETDIR", `path: "/big" limit: 0 {at}`, "{lastFile}"), atPresent, longAgo),
		readOne("of a page, with the count", page, atPresent, recently, longAgo),
		readAll("of a page of `/gone` before its deletion, with the count",
			ask("WALK", `path: "/gone/*" page: {from: "{expiring}" parts: 7} limit: 10 rev: {beforeDeletion}`, "value-{expiring}")),
		readOne("of the head of `/big` as a queue", ask("WALK", `path: "/big/*" place: 0 limit: 0`, "/big/")),
		readAll("of `/big`", ask("WALK", `path: "/big/*" limit: 0 {at}`, "value-{lastFile}"), atPresent, longAgo),
		restricted(readAll("of `/big`", ask("WALK", `path: "/big/*" limit: 0`, "value-0000007"))),
		readOne("", ask("REV", "", "")),
		readOne("at a time", revAt, atPresent, longAgo),
		readOne("of a file's last change", ask("REV", `path: "/app/file" past: true`, "")),
		readOne("for a file", ask("WAIT", `path: "/app/file" {at}`, "new"), longAgo),
		atMoments(agedRow{what: "of a file", most: forOne, steps: watchOne}, []moment{recently, longAgo}),
		readOne("of a file", ask("LIST", `path: "/big/{file}" limit: 0`, "value-{file}")),
		readOne("to a file's first change", ask("FOLLOW", `path: "/app/file" limit: 1 {at}`, "new"), longAgo),
		readAll("of a directory", ask("WATCHERS", `value: "\n\004/big"`, "")),
		readOne("without a report", ask("REPORT", "", refusal+"MISSING_ARG")),
		readAll("of the deleted files", ask("WAIT", `path: "/gone/*" {at}`, "/gone/"), longAgo),
		readOne("of a file", ask("LOG", `path: "/gone/{expiring}"`, "/gone/{expiring}")),
		readAll("of the deleted files", ask("LOG", `path: "/gone"`, "/gone/{lastExpiring}")),
		readOne("", ask("STATUS", "", "first_kept")),
		readAll("with their sessions", ask("CLIENTS", "", "app")),
		restricted(readOne("", ask("RULES", "", "app"))),
		restricted(readOne("of one file", ask("EXPOSURE", `path: "/app" value: '[{"from": "/app/file", "to": "/app/moved"}]'`, ""))),
		readOne("", ask("SELF", "", "")),
		readOne("", ask("PROGRESS", "", "")),
		readOne("", ask("ACCESS", `value: "{secret}"`, "")),
		readOne("from a client", ask("SAVED", `rev: 1 value: ""`, refusal+"only the tool")),
		readOne("from a client", ask("PEER", "", refusal+"UNKNOWN_VERB")),

		writeOne("", ask("NOP", "", "")),
		writeOne("in `/big`", ask("SET", `path: "/big/{file}-x" rev: -1`, ""), ask("DEL", `path: "/big/{file}-x" rev: -1`, "")),
		restricted(writeOne("", ask("SET", `path: "/app/set" rev: -1`, ""))),
		restricted(writeOne("of a session", ask("CHECKIN", `path: "s{new}" rev: 0`, ""),
			ask("ESET", `path: "/app/e{new}" rev: 0 session: "s{new}"`, ""), ask("DEL", `path: "/ctl/sess/s{new}" rev: -1`, ""))),
		writeOne("with a TTL", ask("TXN", `steps: {kind: SET path: "/ttl/{expiring}" rev: -1}
			steps: {kind: SET path: "/ctl/link/ttl/{expiring}" rev: -1 value: "for 1h0m0s"}`, "")),
		writeOne("of a file", ask("COMMIT", `steps: {kind: SET path: "/app/commit" rev: -1}`, "")),
		readOne("as a dry run", ask("REGISTER", `path: "/services/s0/new" value: '{"value": "aDox", "dry_run": true}'`, "/s0/new")),
		writeOne("of an instance", ask("DRAIN", `value: '{"paths": ["/services/s0/i0"], "force": true}'`, "/s0/i0"),
			ask("DRAIN", `value: '{"paths": ["/services/s0/i0"], "end": true}'`, "/s0/i0")),
		writeAll("that deletes watched files", ask("TXN", `steps: {kind: DEL_RANGE path: "/doomed" rev: -1}`, ""),
			(*agedCluster).addDoomed),
	)
}

func routeRows() []agedRow {
	get := func(target, want string) agedStep { return ask("GET "+target, "", want) }
	const (
		watches = `{"watches": [{"glob": "/app/file", "after": "{rev}"}]}`
		compare = `{"steps": [{"op": "compare-range", "path": "/big", "of": "writes", "is": ">", "rev": 0}]}`
	)
	return slices.Concat(
		readOne("of a file", get("/v1/files/big/{file}?rev={rev}", "value-{file}"), atPresent, longAgo),
		readOne("of a page", get("/v1/files/big?after={file}&limit=10&rev={rev}", "next"), atPresent, longAgo),
		readOne("of `/`", get("/v1/files/?rev={rev}", `"big"`), atPresent, recently, longAgo),
		restricted(readOne("of a page", get("/v1/files/big?after={file}&limit=10", "next"))),
		readOne("of a page", get("/v1/walk?glob=/big/*&after=/big/{file}&limit=10&rev={rev}", "next"), atPresent, longAgo),
		readOne("of a page of TTLs", get("/v1/walk?glob=/ctl/link/ttl/*&limit=10", "next")),
		readAll("without a match", get("/v1/walk?glob=/**x&rev={rev}", `"files":[]`), atPresent, longAgo),
		readOne("in a file", get("/v1/search?glob=/big/{file}&text=value&rev={rev}", "/big/{file}"), atPresent, longAgo),
		readAll("in `/ttl`", get("/v1/search?glob=/ttl/*&text=-{lastExpiring}", "/ttl/{lastExpiring}")),
		readAll("of `/ttl`", get("/v1/deletion-plan?path=/ttl", "count")),
		readAll("of `/ttl`", get("/v1/export?path=/ttl", "/{lastExpiring}")),
		readAll("of `/ttl`", get("/v1/export?path=/ttl&at={rev}", "/{lastExpiring}"), longAgo),
		readOne("of a file", get("/v1/changes?glob=/gone/{expiring}", "/gone/{expiring}")),
		readOne("of a part of a deletion", get("/v1/changes?before={afterDeletion}&limit=20&skip=0", "/gone/")),
		readAll("of a whole deletion", get("/v1/changes?before={afterDeletion}&limit=20", `"/gone/0000000"`)),
		restricted(readAll("past the deletions", get("/v1/changes?before={afterDeletion}&limit=1", `"floor"`))),
		readOne("of a file", get("/v1/last-change?path=/app/file", "rev")),
		readAll("of `/big`", get("/v1/last-change?path=/big", "rev")),
		readOne("of a file", get("/v1/undo-plan?path=/app/file", "/app/file")),
		readAll("of the deletion", get("/v1/undo-plan?path=/gone", "/gone/")),
		readOne("of a file", get("/v1/transfer-plan?from=/big/{file}&to=/app/copy", "/app/copy")),
		readOne("", ask("POST /v1/check-edit?path=/app/file", "edited", "")),
		readOne("of a file", get("/v1/watch?glob=/app/file&rev={rev}", "new"), longAgo),
		readOne("of a file", ask("POST /v1/watches", watches, "new"), longAgo),
		readAll("of a directory", get("/v1/watchers?path=/big", "outcome")),
		readOne("for a stream that has ended", ask("POST /v1/reports", `{"stream": "a.b", "reports": [{"number": 1}]}`, "")),
		readOne("of one service", get("/v1/instances?service=s0", "i0")),
		readOne("as a dry run", ask("PUT /v1/instances/services/s0/new?dry-run=1", "h:1", "/s0/new")),
		readAll("", get("/events", `"/zz"`)),
		readOne("of one service", get("/v1/services?service=s0", "i0")),
		readAll("with those that are gone", get("/v1/services?gone=1", "i0")),
		readOne("of one service", get("/v1/prometheus-sd?service=s0", "i0")),
		readAll("", get("/v1/prometheus-sd", "i0")),
		readAll("", get("/v1/sessions", "/app/locks/0")),
		readOne("", get("/v1/locks/app/locks/0", "token")),
		readAll("of `/ttl` as a queue", get("/v1/locks/ttl", "token")),
		readOne("", get("/v1/elections/app/locks/0", "token")),
		restricted(readOne("", get("/v1/access?path=/big&below=1", "app"))),
		restricted(readOne("", get("/v1/rules", "app"))),
		readOne("", get("/v1/stamp", "stamp")),
		readOne("", get("/v1/cluster", "members")),
		readOne("", get("/v1/health", "")),
		readOne("", get("/v1/stats", "samples")),
		readAll("with their sessions", get("/v1/clients", "app")),
		readAll("", get("/metrics", "doozer_")), // it counts the instances of all services
		readOne("", get("/livez", "")),
		readOne("", get("/readyz?verbose", "")),
		[]agedRow{{most: forOne, steps: []agedStep{
			get("/", "html"), get("/static/main.js", "import"), get("/v1/openapi.json", "openapi"),
		}}},

		writeOne("with a TTL", ask("PUT /v1/files/big/{file}-x?ttl=3600", "", "rev"), ask("DELETE /v1/files/big/{file}-x", "", "")),
		restricted(writeOne("", ask("POST /v1/sessions", "", "").keeping(sessionInAnswer.String()),
			ask("PUT /v1/sessions/{kept}", "", "lease_ms"), ask("DELETE /v1/sessions/{kept}", "", "rev"))),
		writeOne("", ask("POST /v1/locks/app/lock?session={session}", "", `"held":true`),
			ask("DELETE /v1/locks/app/lock?session={session}", "", "")),
		writeOne("", ask("POST /v1/elections/app/election?session={session}", "me", `"held":true`),
			ask("DELETE /v1/elections/app/election?session={session}", "", "")),
		writeOne("", ask("POST /v1/drains/services/s0/i0", "", "rev"), ask("DELETE /v1/drains/services/s0/i0", "", "rev")),
		writeOne("of a file", ask("POST /v1/txn", `{"steps": [{"op": "set", "path": "/app/txn", "rev": -1, "value": ""}]}`, "rev")),
		writeAll("that compares `/big`", ask("POST /v1/txn", compare, "rev"), nil),
		writeAll("of watched files", ask("DELETE /v1/files/doomed?recurse=1", "", "rev"), (*agedCluster).addDoomed),
	)
}

// The services of etcd's API, as the names of their methods begin.
const (
	kvCall          = "/etcdserverpb.KV/"
	leaseCall       = "/etcdserverpb.Lease/"
	authCall        = "/etcdserverpb.Auth/"
	clusterCall     = "/etcdserverpb.Cluster/"
	maintenanceCall = "/etcdserverpb.Maintenance/"
)

func etcdRows() []agedRow {
	const (
		allKeys = `key: "k" range_end: "l" `
		put     = `success: {request_put: {key: "k{key}-x"}} `
		leader  = `leader: {name: "election" key: "election/{leaseHex}" rev: {kept} lease: {lease}}`
	)
	var (
		page  = ask(kvCall+"Range", `key: "k{key}" range_end: "l" limit: 10 revision: {rev}`, "value-{key}")
		list  = ask(kvCall+"Range", allKeys+`revision: {rev}`, "value-{lastKey}")
		watch = ask("/etcdserverpb.Watch/Watch", `create_request: {key: "k0000000-new" start_revision: {rev}}`, "k0000000-new")
	)
	return slices.Concat(
		readOne("of a key", ask(kvCall+"Range", `key: "k{key}" revision: {rev}`, "value-{key}"), atPresent, recently, longAgo),
		readOne("of a page", page, atPresent, recently, longAgo),
		restricted(readOne("of a page", page, atPresent, recently)),
		readOne("of the count", ask(kvCall+"Range", allKeys+"count_only: true", "")),
		readOne("of the last key", ask(kvCall+"Range", allKeys+"limit: 1 sort_order: DESCEND", "value-{lastKey}")),
		readAll("of all keys", list, atPresent, longAgo),
		readAll("", ask(kvCall+"RangeStream", list.request, list.want), atPresent, longAgo),
		readOne("of a key", watch, recently, longAgo),
		readOne("with the keys", ask(leaseCall+"LeaseTimeToLive", "ID: {lease} keys: true", "leased0000000")),
		readAll("", ask(leaseCall+"LeaseLeases", "", "")),
		readOne("", ask(clusterCall+"MemberList", "", "doozer")),
		readOne("", ask(maintenanceCall+"Status", "", "")),
		readOne("", ask(maintenanceCall+"Alarm", "", "")),
		readOne("", ask(maintenanceCall+"Defragment", "", "")),
		readAll("", ask(maintenanceCall+"HashKV", "revision: {rev}", ""), atPresent, longAgo),
		readAll("", ask(maintenanceCall+"Snapshot", "", "value-{lastKey}")),
		readOne("", ask(authCall+"Authenticate", `name: "root" password: "{secret}"`, "")),
		[]agedRow{{most: forOne, steps: []agedStep{
			ask(authCall+"AuthStatus", "", ""), ask(authCall+"UserList", "", "app"), ask(authCall+"RoleList", "", "app"),
			ask(authCall+"UserGet", `name: "app"`, "app"), ask(authCall+"RoleGet", `role: "app"`, ""),
		}}, {what: "that are refused", most: forOne, steps: refusedCalls()}},

		restricted(writeOne("of a key", ask(kvCall+"Put", `key: "k{key}-x"`, ""), ask(kvCall+"DeleteRange", `key: "k{key}-x"`, ""))),
		writeOne("that compares and puts", ask(kvCall+"Txn", `compare: {key: "k{key}" target: VERSION version: 1} `+put, "")),
		writeOne("that puts, and reads a page", ask(kvCall+"Txn", put+`success: {request_range: {`+allKeys+`limit: 1}}`, "value-0000000")),
		writeOne("of a lease", ask(leaseCall+"LeaseGrant", "ID: {new} TTL: 60", ""), ask(kvCall+"Put", `key: "e{new}" lease: {new}`, ""),
			ask(leaseCall+"LeaseKeepAlive", "ID: {new}", ""), ask(leaseCall+"LeaseRevoke", "ID: {new}", "")),
		writeOne("", ask(v3lockpb.Lock_Lock_FullMethodName, `name: "lock" lease: {lease}`, "lock/{leaseHex}"),
			ask(v3lockpb.Lock_Unlock_FullMethodName, `key: "lock/{leaseHex}"`, "")),
		writeOne("",
			ask(v3electionpb.Election_Campaign_FullMethodName, `name: "election" lease: {lease}`, "").keeping(`\brev:\s*(\d+)`),
			ask(v3electionpb.Election_Proclaim_FullMethodName, leader+` value: "elected"`, ""),
			ask(v3electionpb.Election_Leader_FullMethodName, `name: "election"`, "elected"),
			ask(v3electionpb.Election_Observe_FullMethodName, `name: "election"`, "elected"),
			ask(v3electionpb.Election_Resign_FullMethodName, leader, "")),
		writeOne("", ask(kvCall+"Put", `key: "compacted"`, "").keeping(`revision:\s*(\d+)`), ask(kvCall+"Compact", "revision: {kept}", "")),
		writeAll("of watched keys", ask(kvCall+"DeleteRange", `key: "doomed" range_end: "e"`, ""), (*agedCluster).addDoomedKeys),
	)
}

// refusedCalls returns the calls of etcd's API that the gateway does not implement.
func refusedCalls() (steps []agedStep) {
	for service, methods := range map[string][]string{
		clusterCall:     {"MemberAdd", "MemberRemove", "MemberUpdate", "MemberPromote"},
		maintenanceCall: {"Hash", "MoveLeader", "Downgrade"},
		authCall: {
			"AuthEnable", "AuthDisable", "UserAdd", "UserDelete", "UserChangePassword", "UserGrantRole", "UserRevokeRole",
			"RoleAdd", "RoleDelete", "RoleGrantPermission", "RoleRevokePermission",
		},
	} {
		for _, method := range methods {
			steps = append(steps, ask(service+method, "", refusal+"Unimplemented"))
		}
	}
	return steps
}
