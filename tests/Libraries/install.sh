#!/usr/bin/env bash
# Installs the libraries for Node.js into artifacts/libraries, and those for Python and Ruby from Debian. Tests skip if their runtime is missing.
set -euo pipefail
cd "$(dirname "$0")/../.."
. .ci/ensure

[ -n "${RAFTKV_PYTHON-}" ] || ensure "python3-celery python3-redis python3-rq" /usr/bin/python3 -c "import celery, redis, rq"
ensure ruby-sidekiq ruby -e "require 'sidekiq'"
if command -v npm >/dev/null; then
  mkdir -p artifacts/libraries
  cp tests/Libraries/node/package{,-lock}.json artifacts/libraries
  cd artifacts/libraries
  npm ci --ignore-scripts --no-audit --no-fund --no-update-notifier --loglevel=error
fi
