#!/usr/bin/env bash
# One large collection in a cluster and in one Redis: time and memory to fill it on two nodes, to send it to the third, to start that one again
# and to delete the collection. Fields and members have 16 bytes, values and the items of a list 32. A stream's entry has one field, named "field".
# Another client writes all the while, and its longest wait is printed.
# Needs redis-server, redis-cli, curl, and the 31 ports from FIRST_PORT (17360) on.
set -euo pipefail
fail() { echo "large-collection: $*" >&2; exit 1; }
usage="usage: large-collection.sh out/raftkv hash|list|set|zset|stream [ELEMENTS]"
server=${1:-} type=${2:-} elements=${3:-10000000} port=${FIRST_PORT:-17360}
case $type in
  hash) add=HSET length=HLEN ;;
  list) add=RPUSH length=LLEN ;;
  set) add=SADD length=SCARD ;;
  zset) add=ZADD length=ZCARD ;;
  stream) add=XADD length=XLEN ;;
  *) fail "$usage" ;;
esac
[[ -x $server && $elements =~ ^[1-9][0-9]*$ ]] || fail "$usage"
redis_port=$((port + 30)) resp_port=$((port + 21)) directory=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$directory"' EXIT

now() { date +%s%3N; }
kilobytes() { awk '/^VmRSS/ { print $2 }' "/proc/$1/status"; }
memory() { echo "$1: $((($(kilobytes "$2") - before) * 1024 / elements)) bytes of memory for an element"; }
until_true() {
  local end=$((SECONDS + 900))
  until "$@" >/dev/null 2>&1; do
    if [ $SECONDS -ge $end ]; then fail "gave up waiting for: $*"; fi
    sleep 0.1
  done
}
answers() { [ "$(redis-cli -p "$1" "${@:3}")" = "$2" ]; }

# step NAME PORT COMMAND...: prints the time of a command, and the longest wait of a writer meanwhile.
step() {
  local began writer
  began=$(now)
  redis-cli -p "$2" -r -1 -i 0.005 set probe 1 2>&1 | { last=$(now) longest=0
    note() { time=${EPOCHREALTIME/[.,]/}; time=${time%???}; longest=$((time - last > longest ? time - last : longest)) last=$time; }
    while read -r reply; do if [ "$reply" = OK ]; then note; fi; done
    note
    echo "$longest" >"$directory/longest"; } &
  writer=$(jobs -p | tail -1)
  "${@:3}" >"$directory/output" || fail "$1 failed: $(head -3 "$directory/output")"
  kill "$writer" || fail "the writer lost its connection during: $1"
  wait $! || true
  echo "$1: $(($(now) - began)) ms; longest wait of a writer $(cat "$directory/longest") ms"
}

# Names and scores arrive in a scattered order. The factors are primes, so that no name repeats.
fill() {
  awk -v type="$type" -v add="$add" -v elements="$elements" 'BEGIN {
    batch = type == "stream" ? 1 : 100
    words = type == "stream" ? 3 : type == "hash" || type == "zset" ? 2 : 1
    factor = elements % 7919 ? 7919 : 7907
    for (i = 0; i < elements; i++) {
      if (i % batch == 0) printf "*%d\r\n$%d\r\n%s\r\n$1\r\nc\r\n", 2 + words * (elements - i < batch ? elements - i : batch), length(add), add
      if (type == "stream") printf "$1\r\n*\r\n$5\r\nfield\r\n"
      if (type == "zset") { score = sprintf("%d", (i * 104729) % elements); printf "$%d\r\n%s\r\n", length(score), score }
      if (type != "list" && type != "stream") printf "$16\r\nname:%011d\r\n", (i * factor) % elements
      if (type != "set" && type != "zset") printf "$32\r\nvalue:%026d\r\n", i
    } }' | redis-cli -p "$1" --pipe 2>&1 | head -5 && is_complete "$1"
}
is_complete() { answers "$1" "$elements" "$length" c; }

redis-server --port $redis_port --bind 127.0.0.1 --dir "$directory" --appendonly yes --appendfsync always --save "" >/dev/null &
redis=$!
until_true answers $redis_port PONG ping
[[ $(redis-cli -p $redis_port info server) == *"process_id:$redis"$'\r'* ]] || fail "another Redis listens on port $redis_port"
before=$(kilobytes $redis)
step "Redis, fill" $redis_port fill $redis_port
memory Redis $redis
step "Redis, DEL" $redis_port answers $redis_port 1 del c
kill $redis
wait $redis

# The store keeps all records in memory, like Redis.
echo '{ "storeMemoryBytes": 2147483648 }' >"$directory/settings.json"
serve() {
  "$server" serve --id "n$1" --data "$directory/n$1" --config "$directory/settings.json" \
    --resp "127.0.0.1:$((port + 20 + $1))" --http "127.0.0.1:$((port + 10 + $1))" \
    --cluster "n1=127.0.0.1:$((port + 1)),n2=127.0.0.1:$((port + 2)),n3=127.0.0.1:$((port + 3))" >>"$directory/log" 2>&1 &
  node=$!
}
stop() { kill "$node"; wait "$node"; }
metrics() { curl -s "127.0.0.1:[$((port + 11))-$((port + 13))]/metrics"; }
is_ready() { curl -sf "127.0.0.1:$((port + 13))/readyz"; }
no_elements() { metrics | awk '/^raftkv_elements/ { n += $2; seen++ } END { exit n > 0 || seen < 3 }'; }

serve 1; first=$node
serve 2
serve 3
until_true answers $resp_port OK hmset first field value
before=$(kilobytes $first)
stop
step "RaftKv, fill" $resp_port fill $resp_port
memory RaftKv $first
serve 3
step "RaftKv, snapshot" $resp_port until_true is_ready
stop
serve 3
step "RaftKv, start" $resp_port until_true is_ready
memory "RaftKv after the start" $node
step "RaftKv, RENAME" $resp_port answers $resp_port OK rename c d
step "RaftKv, DEL" $resp_port answers $resp_port 1 del d
step "RaftKv, removal of the elements" $resp_port until_true no_elements
