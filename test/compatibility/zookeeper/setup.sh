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
source "$from/../../support/install-once.sh"

for name in curator kafka; do install_jars $name "$from/$name/pom.xml"; done
install_python "$from/requirements.txt"
sources=("$from"/{curator,zkcli}/*.java)
once classes "$(javac --version; cat .curator.pins "${sources[@]}" | cksum)" \
  javac -cp 'curator/*' -d classes "${sources[@]}"
