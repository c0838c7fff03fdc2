#!/bin/bash
# setup.sh DIR: installs PostgreSQL clients and TPC-H into a directory outside the repository, for LOGLOOM_TEST_SQL=DIR.
# Needs mvn, python3 with venv, and psql (Debian: default-jdk-headless maven python3-venv postgresql-client).
set -euo pipefail
from=$(dirname "$(readlink -f "$0")")
mkdir -p "${1:?usage: setup.sh DIR}"
cd "$1"
for program in java jar mvn python3 psql; do
  command -v $program >/dev/null || { echo "setup.sh: $program is missing" >&2; exit 1; }
done
source "$from/../install-once.sh"

install_tpch() {
  rm -f ./*.jar
  mvn -q -f "$from/pom.xml" dependency:copy-dependencies -DexcludeTransitive -Dmdep.stripVersion -DoutputDirectory="$PWD"
  # The queries of TPC-H, and their answers at scale factor 0.01.
  jar xf tpch.jar io/trino/tpch/queries
}
once io "$(<"$from/pom.xml")" install_tpch
install_python "$from/requirements.txt"
