#!/usr/bin/env bash
# run.sh          builds the shop and runs its three instances until Ctrl-C
# run.sh 1|2|3    runs one instance again
# Data and process ids are kept in shop-data, in the root of the repository.
set -euo pipefail
cd "$(dirname "$0")/../.."

if [ $# -gt 0 ]; then
  case $1 in 1 | 2 | 3) ;; *) echo "the instance is 1, 2 or 3" >&2; exit 2 ;; esac
  mkdir -p shop-data
  if [ -f "shop-data/n$1.pid" ] && [ "$(ps -o comm= -p "$(cat "shop-data/n$1.pid")")" = shop ]; then
    echo "instance $1 runs already" >&2
    exit 1
  fi
  echo $$ >"shop-data/n$1.pid"
  exec artifacts/bin/RaftKv.Samples.Shop/release/shop --urls "http://127.0.0.1:510$1" --Redis "127.0.0.1:640$1" \
    --RaftKv:NodeName "n$1" --RaftKv:DataDirectory "shop-data/n$1" --RaftKv:Members:"n$1" "127.0.0.1:720$1" \
    --RaftKv:Join 127.0.0.1:7201,127.0.0.1:7202,127.0.0.1:7203
fi

dotnet build samples/Shop -c Release -nologo -clp:ErrorsOnly
trap 'kill $(jobs -p) 2>/dev/null; wait' INT TERM
for instance in 1 2 3; do
  samples/Shop/run.sh "$instance" > >(trap '' INT; sed -u "s/^/n$instance: /") &
done
wait
