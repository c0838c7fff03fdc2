#!/bin/bash
# setup.sh DIR: installs kazoo, Curator and its tests, ZooKeeper and Kafka 3.9 into a directory outside the repository.
# Needs java, mvn, python3 with venv, and kcat (Debian: default-jdk-headless maven python3-venv kcat).
# Parts that have not changed are kept, because another run may be using them.
set -euo pipefail
from=$(dirname "$(readlink -f "$0")")
mkdir -p "${1:?usage: setup.sh DIR}"
cd "$1"
for program in java javac mvn python3 kcat; do
  command -v $program >/dev/null || { echo "setup.sh: $program is missing" >&2; exit 1; }
done

# once NAME PINS COMMAND…: rebuilds the directory NAME unless it was built with the same pins.
once() {
  [[ ! -e $1/.pins || $(<"$1/.pins") != "$2" ]] || return 0
  rm -rf "$1"
  "${@:3}"
  echo "$2" >"$1/.pins"
}

install_python() {
  python3 -m venv venv
  venv/bin/pip -q install "$@"
}

for name in curator kafka; do
  pom=$from/$name/pom.xml
  once $name "$(<"$pom")" mvn -q -f "$pom" dependency:copy-dependencies -DoutputDirectory="$PWD/$name"
done
packages=(kazoo==2.10.0 pytest==9.2.0 objgraph==3.7.0)
once venv "${packages[*]}" install_python "${packages[@]}"
sources=("$from"/{curator,zkcli}/*.java)
once classes "$(cat "${sources[@]}" | cksum)" javac -cp 'curator/*' -d classes "${sources[@]}"
