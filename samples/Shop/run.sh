#!/usr/bin/env bash
# run.sh             builds the shop and runs its three instances until Ctrl-C
# run.sh 1|2|3       runs one instance again
# run.sh worker N    runs a worker without data beside them, on port 5200 + N
# Data, process ids and the workers' token are kept in shop-data, in the root of the repository.
set -euo pipefail
cd "$(dirname "$0")/../.."

# run NAME ARGUMENTS...: replaces this script by a process of the shop.
run() {
  if [ -f "shop-data/$1.pid" ] && [ "$(ps -o comm= -p "$(cat "shop-data/$1.pid")")" = shop ]; then
    echo "$1 runs already" >&2
    exit 1
  fi
  echo $$ >"shop-data/$1.pid"
  exec artifacts/bin/RaftKv.Samples.Shop/release/shop "${@:2}"
}

mkdir -p shop-data
token=shop-data/client-token
[ -s "$token" ] || (umask 077; od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >"$token")

if [[ $* =~ ^[123]$ ]]; then
  run "n$1" --urls "http://127.0.0.1:510$1" --Redis "127.0.0.1:640$1" \
    --RaftKv:NodeName "n$1" --RaftKv:DataDirectory "shop-data/n$1" --RaftKv:Members:"n$1" "127.0.0.1:720$1" \
    --RaftKv:Join 127.0.0.1:7201,127.0.0.1:7202,127.0.0.1:7203 \
    --RaftKv:ClientAddress "127.0.0.1:730$1" --RaftKv:ClientTokenFile "$token"
elif [[ $* =~ ^worker\ [1-9][0-9]{0,2}$ ]]; then
  run "w$2" --urls "http://127.0.0.1:$((5200 + $2))" --RaftKvClient:Name "w$2" \
    --RaftKvClient:Addresses 127.0.0.1:7301,127.0.0.1:7302,127.0.0.1:7303 --RaftKvClient:TokenFile "$token"
elif [ $# -gt 0 ]; then
  echo "usage: run.sh [1 | 2 | 3 | worker 1..999]" >&2
  exit 2
fi

dotnet build samples/Shop -c Release -nologo -clp:ErrorsOnly
trap 'kill $(jobs -p) 2>/dev/null; wait' INT TERM
for instance in 1 2 3; do
  bash samples/Shop/run.sh "$instance" > >(trap '' INT; sed -u "s/^/n$instance: /") &
done
wait
