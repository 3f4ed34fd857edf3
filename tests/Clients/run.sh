#!/usr/bin/env bash
# Runs unchanged Redis clients against three nodes. Each client program has a connection to n1 and one to n3, and works in three steps: with all
# nodes, after the leader n3 was killed, and after its restart. Between the steps it pushes its name to the list "waiting" and blocks in a pop.
# Needs Node.js 26, redis-cli, redis-benchmark, and micromamba or Python with venv. The client libraries go into a temporary folder.
#   RAFTKV_SERVER   the program to test; it is built if this is not set
#   RAFTKV_PORT     the first of nine ports on 127.0.0.1; defaults to 11600
set -euo pipefail
if [ -n "${RAFTKV_SERVER-}" ]; then RAFTKV_SERVER=$(realpath -e "$RAFTKV_SERVER"); fi
cd "$(dirname "$0")"
export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1

redis_py=7.4.0 node_redis=6.4.0 ioredis=6.2.0
first_port=${RAFTKV_PORT:-11600}
work=$(mktemp -d)
declare -A nodes clients

finish() {
  local status=$?
  # The shell would report each killed job.
  { kill -KILL $(jobs -p) || true; wait; } 2>/dev/null
  if [ "$status" -ne 0 ]; then
    tail -n 20 "$work"/n?.log 2>/dev/null || true
    echo "clients: FAILED${failure:+: $failure}"
  fi
  rm -rf "$work"
}
trap finish EXIT
trap 'exit 130' INT TERM HUP
fail() { failure=$1; exit 1; }

resp() { echo $((first_port + $1 - 1)); }
http() { echo "127.0.0.1:$((first_port + $1 + 2))"; }
peer() { echo "127.0.0.1:$((first_port + $1 + 5))"; }
redis() { timeout 60 redis-cli -e -h 127.0.0.1 -p "$(resp 1)" "$@"; }
is_running() { kill -0 "$1" 2>/dev/null; }

# await WHAT COMMAND...: repeats the command until it succeeds. Fails after two minutes, or when a node or a client has ended.
await() {
  local deadline=$((SECONDS + 120)) name
  until "${@:2}" >"$work/last" 2>&1; do
    for name in "${!nodes[@]}"; do is_running "${nodes[$name]}" || fail "node $name has ended"; done
    for name in "${!clients[@]}"; do is_running "${clients[$name]}" || fail "$name has ended before $1"; done
    [ "$SECONDS" -lt "$deadline" ] || fail "two minutes have passed before $1: $(cat "$work/last")"
    sleep 0.2
  done
}

# The long election timeout keeps a busy machine from changing leaders, which could end a write as UNKNOWN.
start() {
  : >"$work/n$1.out"
  "$RAFTKV_SERVER" serve --id "n$1" --data "$work/n$1" --cluster "n1=$(peer 1),n2=$(peer 2),n3=$(peer 3)" --groups 1 --election-timeout-ms 2s \
    --request-timeout-ms 60s --resp "127.0.0.1:$(resp "$1")" --http "$(http "$1")" >>"$work/n$1.out" 2>>"$work/n$1.log" &
  nodes[n$1]=$!
}
await_node() { await "n$1 is ready" grep -q ^ready "$work/n$1.out"; }
make_n3_leader() { timeout 120 "$RAFTKV_SERVER" group transfer 1 n3 --endpoint "$(http 1)" || fail "n3 does not lead the group"; }
are_all_waiting() { [ "$(redis llen waiting)" = "${#clients[@]}" ]; }
release() { redis del waiting >/dev/null && redis rpush "$1" "${!clients[@]}" >/dev/null; }

# benchmark OPTION...: runs the default list, which has 20 lines in version 7. The program ends at the first error reply, and warns about others.
benchmark() {
  local requests=500 output
  echo "clients: redis-benchmark $*"
  redis del counter:__rand_int__ >/dev/null
  output=$(timeout 300 redis-benchmark -h 127.0.0.1 -p "$(resp 1)" -n $requests --csv "$@" 2>&1) || fail "redis-benchmark: $output"
  if grep -qv '^"' <<<"$output" || [ "$(wc -l <<<"$output")" -le 20 ]; then fail "redis-benchmark: $output"; fi
  [ "$(redis get counter:__rand_int__)" = $requests ] || fail "the counter of redis-benchmark is not $requests"
}

for tool in node npm redis-cli redis-benchmark; do command -v $tool >/dev/null || fail "$tool is not installed"; done
npm install --prefix "$work" --loglevel error --no-audit --no-fund --ignore-scripts "redis@$node_redis" "ioredis@$ioredis"
if command -v micromamba >/dev/null; then
  micromamba create -q -y -p "$work/python" -c conda-forge "redis-py==$redis_py"
else
  python3 -m venv "$work/python"
  "$work/python/bin/pip" install -q "redis==$redis_py"
fi
if [ -z "${RAFTKV_SERVER-}" ]; then
  dotnet build ../../src/Server -c Release -clp:ErrorsOnly
  RAFTKV_SERVER=../../artifacts/bin/RaftKv.Server/release/raftkv
fi

for n in 1 2 3; do start $n; done
for n in 1 2 3; do await_node $n; done
make_n3_leader
benchmark
benchmark -3

echo "clients: redis-py $redis_py, node-redis $node_redis, ioredis $ioredis"
for protocol in default 2 3; do
  arguments=("$protocol" "$(resp 1)" "$(resp 3)")
  "$work/python/bin/python" with_redis_py.py "${arguments[@]}" &
  clients[redis-py:$protocol]=$!
  for library in node-redis ioredis; do
    NODE_PATH=$work/node_modules node "with-$library.js" "${arguments[@]}" &
    clients[$library:$protocol]=$!
  done
done
await "the first step is done" are_all_waiting

echo "clients: killing the leader"
make_n3_leader
{ kill -KILL "${nodes[n3]}"; wait "${nodes[n3]}" || true; } 2>/dev/null
unset 'nodes[n3]'
await "a new leader writes" redis set probe 1
release killed
await "the second step is done" are_all_waiting

echo "clients: restarting it"
start 3
await_node 3
release restarted
for name in "${!clients[@]}"; do wait "${clients[$name]}" || fail "$name after the restart"; done
echo "clients: ${#clients[@]} programs and redis-benchmark passed"
