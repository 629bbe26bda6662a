# What the scripts "run" share. Each sources this file, and then works in its own folder.
# Programs in the background write to $work/NAME.log. They are stopped when the script ends.
set -euo pipefail
cd "$(dirname "$0")"
unset "${!FINGERPOST_@}" "${!ROUTECTL_@}" # The examples use only their own routers.
export PATH=$PWD/bin:$PATH PYTHONUNBUFFERED=1
work=$(mktemp -d)
running=() # names, the newest first

finish() {
  local status=$? name
  trap '' INT TERM HUP PIPE
  set +e
  for name in ${running[@]+"${running[@]}"}; do
    stop "$name"
  done
  if [ "$status" -gt 0 ] && [ "$status" -lt 128 ]; then
    find "$work" -name '*.log' -exec tail -v -n 20 {} + >&2
  fi
  rm -rf "$work"
}
trap finish EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM

fail() {
  echo "$0: $*" >&2
  exit 1
}

need() {
  command -v "$1" >/dev/null || fail "this example needs $1: install it, and put it on the PATH"
}

say() {
  printf '\n# %s\n' "$*"
}

# show COMMAND... prints a command, and runs it.
show() {
  local word line=$
  for word; do
    [[ $word =~ ^[[:alnum:]_./:=-]+$ ]] || word="'$word'"
    line+=" $word"
  done
  echo "$line"
  "$@"
}

# start NAME COMMAND... runs a program in the background.
start() {
  local name=$1
  shift
  : >"$work/$name.log"
  "$@" >>"$work/$name.log" 2>&1 &
  echo $! >"$work/$name.pid"
  running=("$name" ${running[@]+"${running[@]}"})
}

# stop NAME ends that program, by force after 30 s. It may have been stopped before.
stop() {
  [ -e "$work/$1.pid" ] || return 0
  local pid deadline=$((SECONDS + 30))
  pid=$(<"$work/$1.pid")
  kill "$pid" 2>/dev/null || true
  while kill -0 "$pid" 2>/dev/null; do
    [ "$SECONDS" -lt "$deadline" ] || kill -KILL "$pid" || true
    sleep 0.1
  done
  wait "$pid" 2>/dev/null || true
  rm "$work/$1.pid"
}

# await COMMAND... repeats a command until it succeeds. It fails after two minutes, or when a program has ended.
await() {
  local deadline=$((SECONDS + 120)) file
  until "$@" >/dev/null 2>&1; do
    for file in "$work"/*.pid; do
      kill -0 "$(<"$file")" 2>/dev/null || fail "$(basename "$file" .pid) has ended"
    done
    [ "$SECONDS" -lt "$deadline" ] || fail "gave up waiting for: $*"
    sleep 0.2
  done
}

# show_output NAME TEXT waits until a program has printed TEXT, and prints that line.
show_output() {
  await grep -F "$2" "$work/$1.log"
  echo "$1: $(grep -F -m 1 "$2" "$work/$1.log")"
}

# has_route TEXT succeeds if a line of the table has TEXT.
has_route() {
  [[ $(routectl list) == *"$1"* ]]
}

# build PACKAGE... builds the router, routectl and further Go programs into bin.
build() {
  need go
  say "Building into $PWD/bin. The first time takes a few minutes."
  go build -o bin/ ../../cmd/router ../../cmd/routectl "$@"
}

# start_router NAME FLAG... starts a router with a free AMQP port, and points routectl at it.
start_router() {
  start "$1" router --name "$1" --listen amqp://127.0.0.1:0 "${@:2}"
  await grep '^ready amqp://' "$work/$1.log"
  ROUTECTL_URL=amqp://$(address_of "$1" amqp)
  export ROUTECTL_URL
}

# address_of NAME SCHEME prints the HOST:PORT of a router's listener.
address_of() {
  await grep "^ready $2://" "$work/$1.log"
  sed -n "s|^ready $2://||p" "$work/$1.log"
}

# find_python prints a Python of the version in .python-version that can make virtual environments.
find_python() {
  local python version
  version=$(<../../.python-version)
  for python in "${PYTHON:-python3}" "python$version" ".python/bin/python$version"; do
    if "$python" -c "import ensurepip, sys; sys.exit(not sys.version.startswith('$version.'))" 2>/dev/null; then
      echo "$python"
      return
    fi
  done
  command -v micromamba >/dev/null ||
    fail "this example needs Python $version with its module venv: set PYTHON to one, or install micromamba"
  micromamba create -q -y -p "$PWD/.python" --override-channels -c conda-forge "python=$version" pip >&2 ||
    fail "micromamba could not install Python: set PYTHON to a Python $version"
  echo ".python/bin/python$version"
}

# install_python installs requirements.txt into .venv, and puts its python on the PATH.
install_python() {
  if ! cmp -s requirements.txt .venv/.installed; then
    say "Installing requirements.txt into $PWD/.venv."
    local python
    python=$(find_python)
    "$python" -m venv --clear .venv
    .venv/bin/python -m pip install -q --disable-pip-version-check --no-compile -r requirements.txt
    cp requirements.txt .venv/.installed
  fi
  PATH=$PWD/.venv/bin:$PATH
}
