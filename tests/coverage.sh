#!/usr/bin/env bash
# tests/coverage.sh COMMIT [FILTER [PROJECT]]: lists the lines of src that have changed since the commit, and that the tests do not run or leave
# with a branch that is not taken. Uncommitted changes and new files count too.
#   FILTER    a filter of "dotnet test"; defaults to the quick tier
#   PROJECT   a test project, such as tests/Unit; defaults to all
# The list goes to standard output, and the output of the tests to standard error. The exit code is that of the tests, or 2 for a bad request.
set -euo pipefail
cd "$(dirname "$0")/.."
export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1

refuse() { echo "coverage: $1" >&2; exit 2; }
if [ $# -lt 1 ] || [ $# -gt 3 ] || [[ $1 == -* ]]; then refuse "usage: tests/coverage.sh COMMIT [FILTER [PROJECT]]"; fi
commit=$(git rev-parse -q --verify "$1^{commit}") || refuse "$1 is no commit"
results=$(mktemp -d)
trap 'rm -rf "$results"' EXIT

# Prints FILE:LINE:TEXT for each changed line.
changed_lines() {
  git diff --no-color --no-ext-diff --no-prefix --find-renames -U0 --inter-hunk-context=0 "$commit" -- 'src/*.cs' | awk '
    /^\+\+\+ / { file = $2; next }
    /^@@ / { line = int(substr($3, 2)); next }
    /^\+/ { print file ":" line++ ":" substr($0, 2) }'
  git ls-files --others --exclude-standard 'src/*.cs' | while read -r file; do awk '{ print FILENAME ":" FNR ":" $0 }' "$file"; done
}

changed_lines >"$results/changed"
if [ ! -s "$results/changed" ]; then echo "no line of src has changed since $1"; exit 0; fi

# Measured code is slower, so only the projects with changes are measured.
assemblies=""
for project in $(find src -name '*.csproj'); do
  grep -q "^${project%/*}/" "$results/changed" || continue
  name=$(sed -n 's|.*<AssemblyName>\(.*\)</AssemblyName>.*|\1|p' "$project")
  assemblies+=",[${name:-$(basename "$project" .csproj)}]*"
done

status=0 setting=DataCollectionRunSettings.DataCollectors.DataCollector.Configuration
dotnet test "${3:-RaftKv.sln}" -c Release -m:1 ${2:+--filter "$2"} --collect "XPlat Code Coverage" --logger trx --results-directory "$results" \
  -- $setting.Format=lcov $setting.SingleHit=true "$setting.Include=${assemblies#,}" >&2 || status=$?
grep -qs '<UnitTestResult ' "$results"/*.trx || refuse "no test ran"

# A line or a branch is covered if any test project reaches it. The records are DA:LINE,HITS and BRDA:LINE,OFFSET,PATH,HITS.
awk -F '[:,]' -v root="$(pwd -P)/" '
  /^SF:/ { file = substr($0, 4 + length(root)); isMeasured[file] = 1 }
  /^FN:/ { method = $0 }
  /^DA:/ { hits[file ":" $2] += $3 }
  /^BRDA:/ {
    place = file ":" $2
    branch = place SUBSEP method SUBSEP $3 SUBSEP $4
    if (!(branch in isTaken)) { isTaken[branch] = 0; branches[place]++; missed[place]++ }
    if ($5 + 0 > 0 && !isTaken[branch]++) missed[place]--
  }
  /^src\// {
    place = $1 ":" $2
    text = substr($0, length(place) + 2)
    sub(/^ +/, "", text)
    if (!($1 in isMeasured)) {
      if (!isNamed[$1]++) { files++; print $1 ": not measured: it has no statements, or the tests do not use its project" }
    } else if ((place in hits) && !hits[place]) {
      lines++; print place ": not run: " text
    } else if (missed[place]) {
      partial++; print place ": " missed[place] " of " branches[place] " branches not taken: " text
    }
  }
  END { printf "changed lines not run: %d; with branches not taken: %d; files not measured: %d\n", lines, partial, files }
' "$results"/*/coverage.info "$results/changed"
exit $status
