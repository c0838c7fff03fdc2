#!/bin/bash
# setup.sh DIR: installs PostgreSQL clients and TPC-H into a directory outside the repository, for LOGLOOM_TEST_SQL=DIR.
# Needs Go, mvn, python3 with venv, and PostgreSQL (Debian: default-jdk-headless maven python3-venv postgresql).
set -euo pipefail
from=$(dirname "$(readlink -f "$0")")
mkdir -p "${1:?usage: setup.sh DIR}"
cd "$1"
for program in go java jar mvn python3 psql /usr/lib/postgresql/*/bin/initdb; do
  command -v "$program" >/dev/null || { echo "setup.sh: $program is missing" >&2; exit 1; }
done
source "$from/../../../support/install-once.sh"

install_tpch() {
  rm -f ./*.jar
  mvn -q -f "$from/pom.xml" dependency:copy-dependencies -DexcludeTransitive -Dmdep.stripVersion -DoutputDirectory="$PWD"
  # The queries of TPC-H, and their answers at scale factor 0.01.
  jar xf tpch.jar io/trino/tpch/queries
}
once io "$(<"$from/pom.xml")" install_tpch
install_python "$from/requirements.txt"
once pgx "$(cat "$from"/clients/pgx/*)" go build -C "$from/clients/pgx" -buildvcs=false -o "$PWD/pgx" .
kysely=kysely@0.28.21
once kysely $kysely npm install --no-save --no-package-lock --ignore-scripts --loglevel=error --prefix kysely $kysely
