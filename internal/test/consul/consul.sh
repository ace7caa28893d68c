#!/bin/bash
# Follows doc/moving.md next to a real Consul, and compares the keys, metadata and DNS answers of both systems.
# "make consul" runs it, with consul, doozerd, doozer-backup and doozer in PATH:
#
#   consul.sh SERVER    SERVER is the program that is built from ./server
#
# Everything runs in namespaces of its own: the network has only the loopback device, and all processes end
# with the script. After a failure, the logs stay in the directory that the script names.
set -euo pipefail
export LC_ALL=C
[ $$ = 1 ] || exec unshare --map-root-user --net --pid --fork --kill-child "$0" "$@"

server=$(readlink -f "${1:?name the program that is built from ./server}")
page=$(readlink -f "$(dirname "$0")/../../../doc/moving.md")
work=$(mktemp -d)
cd "$work"
trap 'if [ $? = 0 ]; then rm -rf "$work"; else echo "FAIL: the logs are in $work" >&2; fi' EXIT
unset "${!DOOZER@}" "${!CONSUL_@}" http_proxy https_proxy HTTP_PROXY HTTPS_PROXY

# Each service has one kind of check, and two instances: those of the Nth service are at 10.0.N.1 and 10.0.N.2.
# The first one has the tag eu, and the second one us.
services=(web api db job beat rpc proxy)
declare -A subnet=([web]=1 [api]=2 [db]=3 [job]=4 [beat]=5 [rpc]=6 [proxy]=7)
consul_dns=8600 doozer_dns=8053

start() { "${@:2}" </dev/null >>"$1.log" 2>&1 & }

# await repeats a command until it succeeds. The output of the last attempt explains a failure.
await() {
  local end=$((SECONDS + 40))
  until "$@" >await.log 2>&1; do
    [ $SECONDS -lt $end ] || { echo "this has not come true: $*"; cat await.log; exit 1; }
    sleep 0.3
  done
}

# prints fails unless a command prints a text.
prints() {
  local got
  got=$("${@:2}")
  [ "$got" = "$1" ] || { printf '%s\n  prints: %s\n  wanted: %s\n' "${*:2}" "$got" "$1"; return 1; }
}

# printed prints the first paragraph or fenced block of the page that has a text.
printed() { awk -v RS= -v text="$1" 'index($0, text) { print; found = 1; exit } END { exit !found }' "$page" | grep -v '^```'; }

consul_api() { curl -fsS "http://127.0.0.1:8500/v1/$1" "${@:2}"; }

start_systems() {
  ip link set lo up
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -keyout api.key -out api.pem \
    -subj /CN=api -addext subjectAltName=DNS:api.internal,IP:10.0.2.1,IP:10.0.2.2 2>openssl.log
  echo 'Authorization: Bearer token' >headers
  mkdir consul.d state
  echo '{"disable_update_check": true, "enable_script_checks": true}' >consul.d/agent.json
  start consul env SSL_CERT_FILE=api.pem consul agent -dev -node n1 -bind 127.0.0.1 -config-dir consul.d

  doozerd init test 127.0.0.1:8046 >setup.log 2>&1
  { printf 'dns = 127.0.0.1:%s\ndns-user = discovery\n' $doozer_dns; printed 'dns-consul ='; } >>test.cluster
  doozerd join -dir node -advertise 127.0.0.1:8046 test.cluster >>setup.log 2>&1
  start doozerd doozerd -config node/doozerd.conf
  export DOOZER_CLIENT_FILE=$work/node/client
  await doozer user add discovery read '/services/**' -save discovery.client
  await consul kv put app/port 80
}

# same_keys compares a directory of Consul with its import.
same_keys() {
  diff <(consul kv export "$1/" | jq -r --arg dir "$1" '.[] | "\(.key | ltrimstr($dir)) \(.value)"' | sort) \
    <(doozer export "/$1" - | jq -r '"\(.path | gsub("%20"; " ")) \(.value | @base64)"' | sort)
}

move_keys() {
  local key
  for key in app/old app/db/host apple/kind; do consul kv put $key "value of $key"; done
  eval "$(printed kv.json)"
  same_keys app
  same_keys apple

  consul kv delete app/old
  consul kv put app/port 81
  consul kv delete apple/kind
  eval "$(printed app.json)"
  same_keys app
  doozer get /apple/kind # this directory has not moved again

  consul kv put 'app/my host' a
  if eval "$(printed app.json)"; then return 1; fi
  eval "$(printed app.json | sed 's/-strip/-escape &/')"
  same_keys app
}

# add_web adds an instance of web, with the definition and the command line of the page.
add_web() {
  local edits="s/10\.0\.1\.1/$address/g; s/web1/$id/; s/\"eu\"/\"$tag\"/; s/10s/1s/"
  printed '{"service"' | sed "$edits" >"consul.d/$id.json"
  start "$id" bash -c "$(printed ExecStart= | sed "$edits; s/^ExecStart=//; s|/srv/web/server|$server $address:9001 state/$id|")"
}

# add_other adds an instance of another service. It translates the check by the table of the page.
add_other() {
  local check flags tls=() original=10.0.3.${id#proxy}
  case $service in
  api)
    check='"http": "https://'$address':9001/health", "header": {"Authorization": ["Bearer token"]}, "interval": "1s"'
    flags=(-check-http "https://$address:9001/health" -check-warn 429 -check-header @headers -check-ca api.pem
      -check-server-name api.internal)
    tls=(api.pem api.key) ;;
  db)
    check='"tcp": "'$address':9001", "interval": "1s"'
    flags=(-check-tcp "$address:9001") ;;
  job)
    check='"args": ["sh", "-c", "read -r s <state/'$id'; exit $''s"], "interval": "1s"'
    flags=(-check "read -r s <state/$id; exit \$s" -check-warn 1) ;;
  beat)
    check='"ttl": "4s"'
    flags=(-check "find $id.alive -newermt '-4 seconds' | grep -q .")
    start "$id" send_heartbeats ;;
  rpc)
    check='"grpc": "'$address':9001", "interval": "1s"'
    flags=(-check "$server probe $address:9001") ;;
  proxy)
    check='"alias_service": "db'${id#proxy}'"'
    flags=(-check-tcp "$original:9001") ;;
  esac
  cat >"consul.d/$id.json" <<JSON
{"service": {"name": "$service", "id": "$id", "address": "$address", "port": 9001, "tags": ["$tag", "v1.$n"],
             "meta": {"version": "1.$n", "team": "a b"}, "check": {$check}}}
JSON
  start "$id" doozer register "${flags[@]}" -check-interval 1s -check-failures 1 "$service/$id" \
    "$(jq -c '.service | {host: .address, port, tags, meta}' "consul.d/$id.json")" \
    "$server" "$address:9001" "state/$id" "${tls[@]}"
}

send_heartbeats() {
  while sleep 0.5; do
    [ "$(<"state/$id")" = 0 ] || continue
    touch "$id.alive"
    consul_api "agent/check/pass/service:$id" -X PUT || true # the check may not be registered yet
  done
}

add_services() {
  local service n id address tag
  for service in "${services[@]}"; do
    for n in 1 2; do
      id=$service$n address=10.0.${subnet[$service]}.$n tag=eu
      [ $n = 1 ] || tag=us
      ip address add "$address/32" dev lo
      echo 0 >"state/$id"
      if [ "$service" = web ]; then add_web; else add_other; fi
    done
  done
  consul reload
}

# set_health makes the checks of the Nth instances pass (0), warn (1) or fail (2). A TCP check fails while its
# address is missing.
set_health() {
  local n=$1 health=$2 service
  for service in "${@:3}"; do
    echo "$health" >state/new
    mv state/new "state/$service$n"
    case $service$health in
    db0) ip address replace "10.0.3.$n/32" dev lo ;;
    db2) ip address delete "10.0.3.$n/32" dev lo ;;
    esac
  done
}

# resolve prints, for each name, the status and the addresses of its A records, and of its SRV records with their
# ports. It asks for the target of each SRV record, as a client without the additional records would.
resolve() {
  local dig=(dig @127.0.0.1 -p "$1" +tcp +keepopen +noall +answer) name queries=()
  for name in "${@:2}"; do
    queries+=("$name" SRV)
    [[ $name != *.service.* ]] || queries+=("$name" A) # without "service", only Doozer has A records
  done
  "${dig[@]}" +comments +question "${queries[@]}" >answers
  awk '$4 == "SRV" { print $8 }' answers | sort -u | xargs -r "${dig[@]}" >targets
  awk 'FILENAME == "targets" { address[$1] = $5; next }
    /status:/ { status = $6 }
    /^;[^; ]/ { print substr($1, 2), $3, status }
    $4 == "A" { print $1, "A", $5 }
    $4 == "SRV" { print $1, "SRV", address[$8] ":" $7 }' targets answers | sort
}

names_of() { echo {,eu.,US.,v1.1.,none.}"$1".service{,.dc1}.consul "_$1"._{tcp,eu,none}{,.service}{,.dc1}.consul; }

# lists fails unless both systems have exactly these instances, by their numbers, of a service.
lists() {
  local port n wanted=()
  for n in "${@:2}"; do wanted+=("10.0.${subnet[$1]}.$n"); done
  for port in $consul_dns $doozer_dns; do
    prints "${wanted[*]}" sh -c "dig @127.0.0.1 -p $port +short $1.service.consul | sort | xargs" || return
  done
}

# compare_dns waits until both systems list these instances of all services, and then compares all their names.
compare_dns() {
  local service names=()
  for service in "${services[@]}"; do await lists "$service" "$@"; done
  for service in "${services[@]}" unknown; do read -ra own < <(names_of "$service"); names+=("${own[@]}"); done
  resolve $consul_dns "${names[@]}" >consul.dns
  resolve $doozer_dns "${names[@]}" >doozer.dns
  prints ${#names[@]} grep -cE 'SRV (NOERROR|NXDOMAIN)' consul.dns
  diff consul.dns doozer.dns
  echo "  ${#names[@]} names have the same $(grep -c ' 10\.' consul.dns) records"
}

consul_warnings() { consul_api health/state/warning | jq -r '.[].ServiceID' | sort | xargs; }
doozer_warnings() { doozer services -o json | jq -r 'select(.state == "warning") | .instance' | sort | xargs; }

compare_metadata() {
  consul_api agent/services | jq -cS '.[] | [.ID, .Tags, .Meta]' | sort >consul.meta
  doozer services -o json | jq -cS '[.instance, .tags, .meta]' | sort >doozer.meta
  prints $((2 * ${#services[@]})) grep -c version consul.meta
  diff consul.meta doozer.meta
}

consul version | sed -n 1p
start_systems
echo 'keys: all at once, one directory again, and a name that needs -escape'
move_keys >keys.log 2>&1

echo 'all checks pass'
add_services >>setup.log
compare_dns 1 2
compare_metadata

echo 'checks warn'
set_health 1 1 web api job
await prints 'api1 job1 web1' consul_warnings
await prints 'api1 job1 web1' doozer_warnings
compare_dns 1 2

echo 'the first instances fail'
set_health 1 2 "${services[@]}"
compare_dns 2

echo 'all instances fail'
set_health 2 2 "${services[@]}"
compare_dns

echo 'all instances recover'
set_health 1 0 "${services[@]}"
set_health 2 0 "${services[@]}"
compare_dns 1 2

echo 'maintenance'
consul maint -enable -service web1 -reason disk >>setup.log
doozer drain -m disk web/web1 >>setup.log
await lists web 2
consul maint -disable -service web1 >>setup.log
doozer undrain web/web1 >>setup.log 2>&1
compare_dns 1 2
echo PASS
