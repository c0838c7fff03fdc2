#!/usr/bin/env bash
# install.sh DIR: installs the storage backends for the tests in this directory into DIR, outside the repository:
# zookeeper/*.jar and kafka/*.jar from Maven Central; bin/etcd and bin/minio from conda-forge, or else from PATH.
# Existing installations are kept. The last line of output is the export that points the tests to DIR.
set -euo pipefail
from=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
mkdir -p "${1:?usage: install.sh DIR}/bin"
cd "$1"

missing=()
need() { command -v "$1" >/dev/null || missing+=("$2"); }
need java 'java (Debian: default-jre-headless)'
need mvn 'mvn (Debian: maven)'
if ! command -v micromamba >/dev/null; then
  need etcd 'etcd (Debian: etcd-server), or micromamba, which installs it'
  need minio 'minio, or micromamba, which installs it'
fi
if ((${#missing[@]} > 0)); then
  printf 'install.sh: missing: %s\n' "${missing[@]}" >&2
  exit 1
fi

# jars DIR POM: the POM pins the versions.
jars() {
  [[ ! -e $1/.done ]] || return 0
  mvn -q -f "$2" dependency:copy-dependencies -DoutputDirectory="$PWD/$1"
  touch "$1/.done"
}

# The newest versions on conda-forge; docs/backends.md lists them.
programs() {
  [[ ! -x bin/etcd || ! -x bin/minio ]] || return 0
  if command -v micromamba >/dev/null; then
    rm -rf conda
    micromamba create --quiet --yes --prefix "$PWD/conda" --channel conda-forge \
      'etcd=3.4.16' 'minio-server=2025.01.20.14.49.07'
    ln -sf ../conda/bin/etcd ../conda/bin/minio bin/
  else
    ln -sf "$(command -v etcd)" "$(command -v minio)" bin/
  fi
}

{
  jars zookeeper "$from/pom.xml"
  jars kafka "$from/../kafka/server/pom.xml"
} &
programs
wait $!
echo "export LOGLOOM_TEST_ENGINES=$PWD"
