#!/usr/bin/env bash
# Measures all of docs/guide/figures.md with one build, on a machine that does nothing else. Each part's output goes to artifacts/figures.
# Needs a C compiler and the peers of bench/README.md. Usage: figures.sh [PART...]
set -uo pipefail
cd "$(dirname "$0")/.."

out=$PWD/artifacts/figures
server=$out/server/raftkv native=$out/native/raftkv
bench() { artifacts/bin/RaftKv.Bench/release/RaftKv.Bench "$@"; }
publish() { dotnet publish "$1" -c Release --artifacts-path "$out/build" -o "$out/$2" -clp:ErrorsOnly "${@:3}"; }

part_build() {
    dotnet build src/Server -c Release -clp:ErrorsOnly && dotnet build bench -c Release -clp:ErrorsOnly &&
        publish src/Server server && publish bench/Service service && publish src/Server native -p:PublishAot=true &&
        publish bench/Engines/Worker engine && publish bench/Postgres/Instance instance &&
        rm -rf "$out/package" && dotnet pack src/Package -c Release -o "$out/package" -clp:ErrorsOnly
}

# PREVIOUS may name the package of another release, or a directory with its assemblies, which is then measured too.
part_engines() {
    bench engines "$out/engine/engine" --assemblies "$out"/package/RaftKv.*.nupkg --out "$out" ${PREVIOUS:+--previous "$PREVIOUS"} \
        --keys 100000 1000000 10000000 --rounds 1 --random-rounds 1 0 0 --seconds 0.5 --warm-up 3
}

part_records() { bench records "$out/engine/engine"; }
part_postgres() { bench postgres "$out/instance/instance"; }
part_busy() { bench busy-key; }
part_subscription() { bench subscription --nodes 3; bench subscription --nodes 3 --guard; }
part_peers() { bench peers --server "$server" --rounds 3 --seconds 1.5; }
part_collections() { bench peers --server "$server" --collections --only raftkv,redis; }
part_delay() { bench delay --server "$server" --delays 2/5,30/5,150/20; }
part_queue() { bench queue --workers 1,64 --warm-up 20; }
part_scripts() { bench scripts --server "$server" --rounds 7; }
part_shards() { bench compare "$server" "$server" --seconds 1 --new-arguments "--shards 2"; }
part_elements() { bench elements --server "$server"; }
part_memory() { bench memory --server "$server"; }
part_neighbour() { bench neighbour --server "$server" --rounds 1 --seconds 6; }
part_client() { bench client --server "$server" --rounds 20; }
part_customers() { bench customers; }
part_pipeline() { bench pipeline --server "$server" --rounds 3 --seconds 0.3; }
part_transactions() { bash bench/transactions.sh --seconds 1 && bash bench/locks.sh --seconds 1; }
part_watch() { bench watch --nodes 3 && bench watch --nodes 3 --watchers 1000; }
part_start() { bench start "$out/service/service" --seconds 1,10 --rounds 1; }
part_backup() {
  bench backup --megabytes 256 && bench cuts && bench restore --server "$server" && bench restore --server "$server" --delays 2/5 \
    && bench restore --server "$server" --beside 2000
}

part_restart() {
    bench restart --server "$server" --rounds 3 --reload &&
        bench restart --server "$server" --nodes 3 --rate 5000 --overwrites 100000 --rounds 3
}

part_failover() {
    bench failover --server "$native" --server "$server" --runs 9 &&
        bench failover --server "$native" --server "$server" --runs 5 --warm-up 15 &&
        bench failover --server "$server" --runs 3 --signal Pause && bench failover --server "$server" --runs 3 --signal Terminate
}

part_protection() {
    rm -f "$out/key" "$out/secret"
    "$server" key create "$out/key" && (umask 077; openssl rand -hex 32 >"$out/secret") &&
        bench compare "$server" "$server" --rounds 3 --seconds 1 --new-arguments "--key-file \"$out/key\" --cluster-secret \"$out/secret\""
}

part_curves() {
    local curve=(bench curves --server "$server" --seconds 2 --over)
    "${curve[@]}" nodes --values 1 3 5 && "${curve[@]}" groups --values 1000 && "${curve[@]}" keys --values 1000000 &&
        "${curve[@]}" size --values 4096 65536
}

[ $# -gt 0 ] || set -- build engines records postgres subscription busy peers collections queue shards failover elements memory restart neighbour \
    client customers pipeline scripts transactions watch start backup protection curves delay
for part; do declare -F "part_$part" >/dev/null || { echo "there is no part $part" >&2; exit 2; }; done
mkdir -p "$out"
status=0
for part; do
    began=$SECONDS
    if "part_$part" >"$out/$part.txt" 2>&1; then result=done; else result=FAILED status=1; fi
    echo "$part: $result after $((SECONDS - began)) s"
    [ "$part $result" != "build FAILED" ] || break
done
exit $status
