#!/usr/bin/env bash
# Locks of RaftKv beside etcd's, three nodes each on this machine: lock and unlock by one client, by 64 with a lock each, by 64 that all want the same, and how soon the next one has a dead holder's lock.
# Both are asked in turn, round by round.
# Needs a Release build, etcd, Go and etcd's client for Go (Debian's etcd-server, golang-go and golang-etcd-server-dev). Usage: locks.sh [--seconds N] [--rounds N]
set -euo pipefail
cd "$(dirname "$0")/.."

groups=1
. bench/Peers/beside-etcd.sh

ours() { "$bench" locks --endpoints "$ours" --seconds "$seconds" "$@"; }
theirs() { "$directory/etcd-load" -endpoints "$theirs" -what lock -seconds "$seconds" "$@"; }

# Not measured: .NET compiles the code of locks while it runs.
seconds=10 ours --clients 64 >/dev/null
seconds=10 ours --clients 1 >/dev/null
theirs -clients 64 >/dev/null

for round in $(seq "$rounds"); do
    echo "1 client:            RaftKv $(ours --clients 1)"
    echo "                     etcd   $(theirs -clients 1)"
    echo "64 clients:          RaftKv $(ours --clients 64)"
    echo "                     etcd   $(theirs -clients 64)"
    echo "64 want one lock:    RaftKv $(ours --clients 64 --contended)"
    echo "                     etcd   $(theirs -clients 64 -shared)"
done
ours --deaths 5 --ttl 2
