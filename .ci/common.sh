# shellcheck shell=bash
# Helpers of .ci/run and .ci/long, which source this file in the workspace root.

target=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}")
# The directory of the squall binary that `go_tests` and `grpc_cargo` use.
binaries=$target/release
tools=${XDG_CACHE_HOME:-$HOME/.cache}/squall-ci
PATH=$tools/rust/bin:$PATH$(printf ':%s' "$tools"/{actionlint,cargo-deny,cargo-nextest,go,lychee,mdbook,shellcheck}/bin)
# A step may install a tool that hides another, so the shell must not cache the paths of commands.
set +h

times=$target/ci-$(basename "$0")-times.txt

reset_times() {
  mkdir -p "$target"
  printf 'elapsed\tuser\tsystem\tstep\n' >"$times"
}

print_times() {
  printf '\n=== %s s in total; %s has the seconds of each step:\n' "$SECONDS" "$times"
  cat "$times"
}

# Runs a command and records its times. The subshell keeps background jobs out of those times.
step() (
  TIMEFORMAT=$'%0R\t%0U\t%0S\t'${*//%/%%}
  printf '\n=== %s\n' "$*"
  # `set -e` must stop the command at its first error, but not this shell before `time` reports.
  set +e
  { time { (set -e && "$@") 2>&3 3>&-; }; } 3>&2 2>>"$times"
  status=$?
  ((status == 0)) || printf '\n=== FAILED: %s\n' "$*"
  exit "$status"
)

# Usage: check_parts ARGUMENT...; exits unless each argument is in the caller's array `parts`.
# shellcheck disable=SC2154
check_parts() {
  local part
  if [[ $* == --list ]]; then
    printf '%s\n' "${parts[@]}"
    exit
  fi
  for part in "$@"; do
    if [[ ! $part =~ ^[a-z0-9]+$ || " ${parts[*]} " != *" $part "* ]]; then
      printf '%s: no part named %s; expected one of: %s\n' "$0" "$part" "${parts[*]}" >&2
      exit 2
    fi
  done
}

# Usage: run_parts NAME...; runs each function part_NAME until its first error, and fails at the end
# if any has failed.
run_parts() (
  failed=()
  set +e
  for part in "$@"; do
    # A condition such as `||` would turn off `set -e` in the part.
    (set -e && "part_$part")
    status=$?
    ((status == 0)) || failed+=("$part")
  done
  ((${#failed[@]} == 0)) || printf '\n=== FAILED: %s %s\n' "$0" "${failed[*]}"
  ((${#failed[@]} == 0))
)

# Usage: in_two_lanes FIRST SECOND; runs two functions at once, each until its first error, and
# fails if either does. The output of SECOND goes to a log, which is printed when both have ended.
in_two_lanes() (
  log=$target/ci-$2.log
  printf '\n=== %s runs in the background, and writes %s\n' "$2" "$log"
  # Job control gives the lane a process group, and keeps its tests from ignoring SIGINT.
  set -m
  (set -e && "$2") >"$log" 2>&1 </dev/null &
  lane=$!
  set +m +e
  trap 'kill -- "-$lane"; cat "$log"' EXIT
  (set -e && "$1")
  first_status=$?
  wait "$lane"
  second_status=$?
  trap - EXIT
  cat "$log"
  ((first_status == 0)) || printf '\n=== FAILED: the lane %s\n' "$1"
  ((second_status == 0)) || printf '\n=== FAILED: the lane %s\n' "$2"
  ((first_status == 0 && second_status == 0))
)

# Usage: need_packages FILE PACKAGE...; installs Debian packages unless the file exists.
need_packages() {
  compgen -G "$1" >/dev/null ||
    { exclusively apt-get update && exclusively apt-get install --yes --no-install-recommends "${@:2}"; }
}

# Runs an installer while no other lane does, because package managers lock their caches.
exclusively() {
  mkdir -p "$tools"
  flock --close "$tools/install.lock" "$@"
}

# Usage: from_conda_forge NAME [SPEC]; installs a package into $tools/NAME.
from_conda_forge() {
  exclusively micromamba create --yes --quiet --prefix "$tools/$1" --channel conda-forge "${2:-$1}"
}

# Usage: need_tool COMMAND [SPEC]
need_tool() {
  command -v "$1" >/dev/null || from_conda_forge "$@"
}

need_book_tools() {
  need_tool mdbook mdbook=0.5
  need_tool lychee lychee=0.23
}

# Tests a Go module with squall on the PATH, where a user's project would find it.
# `go test` cannot see that squall changed, so its cache is off. On a busy host, an unoptimised
# squall can exceed the default timeout of 10 minutes.
go_tests() {
  PATH=$binaries:$PATH go -C "$1" test -count=1 -timeout=30m ./...
}

# Runs a cargo subcommand for the gRPC service, which is outside the workspace.
grpc_cargo() {
  PATH=$binaries:$PATH CARGO_TARGET_DIR=$target \
    cargo "$1" --locked --manifest-path tests/grpc/Cargo.toml "${@:2}"
}
