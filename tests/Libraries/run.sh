#!/usr/bin/env bash
# tests/Libraries/run.sh [PART OF A TEST'S NAME]: installs the libraries of docs/guide/redis-libraries.md, and runs them against three nodes.
#   RAFTKV_SERVER     the absolute path of the program to test; defaults to the built one
#   RAFTKV_PYTHON     a Python that has celery, redis and rq; defaults to the system's, with Debian's packages
#   RAFTKV_ON_REDIS   1 to run the same tests against one redis-server, which is not killed
set -euo pipefail
cd "$(dirname "$0")"
export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1

./install.sh
dotnet test -c Release --filter "DisplayName~${1:-Tests}" --logger "console;verbosity=detailed" -- RunConfiguration.TreatNoTestsAsError=true
