#!/usr/bin/env bash
# One hash of many fields (16 bytes, with values of 32) in a cluster and in one Redis: time and memory to fill it on two nodes, to send it to the
# third, to start that one again and to delete the hash.
# Another client writes all the while, and its longest wait is printed.
# Needs redis-server, redis-cli and curl. Usage: large-hash.sh out/raftkv [FIELDS]
set -euo pipefail
server=$1 fields=${2:-10000000} directory=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null; wait; rm -rf "$directory"' EXIT

now() { date +%s%3N; }
megabytes() { awk '/^VmRSS/ { print int($2 / 1024) }' "/proc/$1/status"; }
until_true() {
  local end=$((SECONDS + 900))
  until "$@" >/dev/null 2>&1; do
    if [ $SECONDS -ge $end ]; then echo "large-hash: gave up waiting for: $*" >&2; exit 1; fi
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
  "${@:3}" >/dev/null
  kill "$writer" || { echo "large-hash: the writer lost its connection during: $1" >&2; exit 1; }
  wait $! || true
  echo "$1: $(($(now) - began)) ms; longest wait of a writer $(cat "$directory/longest") ms"
}

fill() {
  awk -v fields="$fields" 'BEGIN {
    for (i = 0; i < fields; i++) {
      if (i % 100 == 0) printf "*%d\r\n$4\r\nHSET\r\n$1\r\nh\r\n", 2 + 2 * (fields - i < 100 ? fields - i : 100)
      printf "$16\r\nfield:%010d\r\n$32\r\n%032d\r\n", (i * 7919) % fields, i
    } }' | redis-cli -p "$1" --pipe
}

redis-server --port 17390 --bind 127.0.0.1 --dir "$directory" --appendonly yes --appendfsync always --save "" >/dev/null &
redis=$!
until_true answers 17390 PONG ping
before=$(megabytes $redis)
step "Redis, fill" 17390 fill 17390
echo "Redis: $((($(megabytes $redis) - before) * 1048576 / fields)) bytes of memory for a field"
step "Redis, DEL" 17390 redis-cli -p 17390 del h
kill $redis

# The store keeps all records in memory, like Redis.
echo '{ "storeMemoryBytes": 2147483648 }' >"$directory/settings.json"
serve() {
  "$server" serve --id "n$1" --data "$directory/n$1" --config "$directory/settings.json" --resp "127.0.0.1:1738$1" --http "127.0.0.1:1737$1" \
    --cluster n1=127.0.0.1:17361,n2=127.0.0.1:17362,n3=127.0.0.1:17363 >>"$directory/log" 2>&1 &
  node=$!
}
stop() { kill "$node"; wait "$node"; }
metrics() { curl -s 127.0.0.1:1737{1,2,3}/metrics; }
is_ready() { curl -sf 127.0.0.1:17373/readyz; }
no_elements() { metrics | awk '/^raftkv_elements/ { n += $2; seen++ } END { exit n > 0 || seen < 3 }'; }

serve 1; first=$node
serve 2
serve 3
until_true answers 17381 OK hmset first field value
before=$(megabytes $first)
stop
step "RaftKv, fill" 17381 fill 17381
echo "RaftKv: $((($(megabytes $first) - before) * 1048576 / fields)) bytes of memory for a field"
serve 3
step "RaftKv, snapshot" 17381 until_true is_ready
stop
serve 3
step "RaftKv, start" 17381 until_true is_ready
echo "RaftKv after the start: $((($(megabytes $node) - before) * 1048576 / fields)) bytes of memory for a field"
step "RaftKv, RENAME" 17381 answers 17381 OK rename h g
step "RaftKv, DEL" 17381 answers 17381 1 del g
step "RaftKv, removal of the fields" 17381 until_true no_elements
