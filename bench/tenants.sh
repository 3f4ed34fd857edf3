#!/usr/bin/env bash
# What a tenant notices of another one that asks for far more than its share: the quiet one's latencies alone, beside the greedy one, and beside the same load on another cluster of this machine, in turns; medians of all rounds.
# Three nodes a cluster, both tenants in one group. Clients belong on other machines: here the greedy one's runs on whatever processor time nobody else wants (SCHED_IDLE), and the quiet one's goes before the nodes (nice).
# Needs a Release build. Usage: tenants.sh [--seconds N] [--rounds N]
set -euo pipefail
cd "$(dirname "$0")/.."

seconds=8 rounds=5
. bench/session.sh
port=${PORT:-16500}

# Sets what clients of a new cluster at ports from $1 need: http, endpoints, quiet, greedy.
cluster() {
    local members="n1=127.0.0.1:$(($1 + 1)),n2=127.0.0.1:$(($1 + 2)),n3=127.0.0.1:$(($1 + 3))" i
    for i in 1 2 3; do
        nice -n 5 "$raftkv" serve --id "n$i" --data "$directory/$1/n$i" --cluster "$members" --groups 1 --resp "127.0.0.1:$(($1 + 10 + i))" --http "127.0.0.1:$(($1 + 20 + i))" > "$directory/log$1.$i" 2>&1 &
        pids+=($!)
    done
    http="127.0.0.1:$(($1 + 21))"
    endpoints="127.0.0.1:$(($1 + 11)),127.0.0.1:$(($1 + 12)),127.0.0.1:$(($1 + 13))"
    until "$raftkv" tenant create quiet --endpoint "$http" > "$directory/out" 2>&1; do sleep 0.2; done
    "$raftkv" tenant create greedy --endpoint "$http" > "$directory/out"
    quiet="quiet:$("$raftkv" tenant token quiet --endpoint "$http")"
    greedy="greedy:$("$raftkv" tenant token greedy --endpoint "$http")"
}

cluster "$((port + 50))"; other_endpoints=$endpoints other_greedy=$greedy
cluster "$port"

# 200 requests a second: what it sees, not what the server can do.
quiet() { "$bench" load --endpoints "$endpoints" --tenant "$quiet" --mix mixed --clients 6 --keys 1000 --rate 200 --seconds "${1:-$seconds}" --json; }
greedy() { # at these servers, this tenant, for so many seconds...
    chrt --idle 0 "$bench" load --endpoints "$1" --tenant "$2" --keys 10000 --clients 100 --seconds "$3" --json "${@:4}"
}
measure() { # this name, these servers, this tenant...
    greedy "$2" "$3" $((seconds + 4)) "${@:4}" > "$directory/greedy" &
    local load=$!
    sleep 2
    quiet >> "$directory/$1"
    wait "$load" || true
    cat "$directory/greedy" >> "$directory/$1.greedy"
}
median() { sed -E "s/.*\"$2\":([0-9.]+).*/\1/" "$directory/$1" | LC_ALL=C sort -g | LC_ALL=C awk '{ v[NR] = $1 } END { printf "%.1f", NR % 2 ? v[(NR + 1) / 2] : (v[NR / 2] + v[NR / 2 + 1]) / 2 }'; }

# Code that is still being compiled is no part of it.
for _ in 1 2; do
    greedy "$endpoints" "$greedy" 5 --mix mixed --rate 20000 > "$directory/out"
    greedy "$other_endpoints" "$other_greedy" 5 --mix mixed --rate 20000 > "$directory/out"
    quiet 3 > "$directory/out"
done
for _ in $(seq "$rounds"); do
    quiet >> "$directory/alone"
    measure rate "$endpoints" "$greedy" --mix mixed --rate 20000
    measure rate-elsewhere "$other_endpoints" "$other_greedy" --mix mixed --rate 20000
    "$raftkv" tenant alter greedy --max-operations-per-second 200 --endpoint "$http" > "$directory/out"
    measure quota "$endpoints" "$greedy" --mix set --rate 20000
    "$raftkv" tenant alter greedy --max-operations-per-second 0 --endpoint "$http" > "$directory/out"
    measure flood "$endpoints" "$greedy" --mix mixed --pipeline 50
    measure flood-elsewhere "$other_endpoints" "$other_greedy" --mix mixed --pipeline 50
done

for name in alone rate rate-elsewhere quota flood flood-elsewhere; do 
    echo "$name: $(cat "$directory/$name")"
done
