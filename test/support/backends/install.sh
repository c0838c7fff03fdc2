#!/usr/bin/env bash
# install.sh DIR: installs the storage backends for the tests into DIR, outside the repository:
# zookeeper/*.jar and kafka*/*.jar from Maven Central, bin/etcd built from its Go module, and bin/minio from conda-forge.
# The last line of output is the export that points the tests to DIR. versions.long.test.ts compares the versions with
# docs/reference/storage-backends.md.
set -euo pipefail
from=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
mkdir -p "${1:?usage: install.sh DIR}/bin"
cd "$1"

# The newest on conda-forge. Later releases would have to be compiled, and have 2.6 times as much source as etcd.
minio_version=2025.01.20.14.49.07

missing=()
need() { command -v "$1" >/dev/null || missing+=("$2"); }
need java 'java (Debian: default-jre-headless)'
need mvn 'mvn (Debian: maven)'
need go 'go 1.27'
command -v micromamba >/dev/null || need minio "micromamba, or minio $minio_version"
if ((${#missing[@]} > 0)); then
  printf 'install.sh: missing: %s\n' "${missing[@]}" >&2
  exit 1
fi

source "$from/../install-once.sh"

# Debian and conda-forge have only 3.4. Without a build cache, this takes 90 s of CPU time.
build_etcd() {
  rm -f bin/etcd
  CGO_ENABLED=0 go build -C "$from/etcd" -buildvcs=false -o "$PWD/bin/etcd" go.etcd.io/etcd/server/v3
}

install_minio() {
  if command -v micromamba >/dev/null; then
    rm -rf conda
    micromamba create --quiet --yes --prefix "$PWD/conda" --channel conda-forge "minio-server=$minio_version"
    ln -sf ../conda/bin/minio bin/
  else
    ln -sf "$(command -v minio)" bin/
  fi
}

{
  install_jars zookeeper "$from/pom.xml"
  install_jars kafka "$from/../../compatibility/kafka/server/pom.xml"
  install_jars kafka-2.8 "$from/../../compatibility/kafka/server-2.8/pom.xml"
  once minio "$minio_version" install_minio
} &
once etcd "$(<"$from/etcd/go.mod")" build_etcd
wait $!
echo "export LOGLOOM_TEST_ENGINES=$PWD"
