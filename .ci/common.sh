# shellcheck shell=bash
# Helpers of .ci/run and .ci/long, which source this file in the workspace root.

target=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}")
tools=${XDG_CACHE_HOME:-$HOME/.cache}/squall-ci
PATH=$tools/rust/bin:$PATH$(printf ':%s' "$tools"/{actionlint,cargo-deny,go,lychee,mdbook,shellcheck}/bin)
# A step may install a tool that hides another, so the shell must not cache the paths of commands.
set +h

# Each configuration is built once, so incremental compilation would only cost time.
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}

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
)

# Usage: need_packages FILE PACKAGE...; installs Debian packages unless the file exists.
need_packages() {
  compgen -G "$1" >/dev/null ||
    { apt-get update && apt-get install --yes --no-install-recommends "${@:2}"; }
}

# Usage: from_conda_forge NAME [SPEC]; installs a package into $tools/NAME.
from_conda_forge() {
  micromamba create --yes --quiet --prefix "$tools/$1" --channel conda-forge "${2:-$1}"
}

# Usage: need_tool COMMAND [SPEC]
need_tool() {
  command -v "$1" >/dev/null || from_conda_forge "$@"
}

# Tests a Go module with the release build on the PATH, as a user's project would find squall.
# `go test` cannot see that squall changed, so its cache is off.
go_tests() {
  PATH=$target/release:$PATH go -C "$1" test -count=1 ./...
}

# Runs a cargo subcommand for the gRPC service, which is outside the workspace.
grpc_cargo() {
  PATH=$target/release:$PATH CARGO_TARGET_DIR=$target \
    cargo "$1" --locked --manifest-path tests/grpc/Cargo.toml "${@:2}"
}
