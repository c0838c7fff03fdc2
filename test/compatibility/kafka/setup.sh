#!/bin/bash
# setup.sh DIR: installs Kafka's clients and tools, and third-party clients, into a directory outside the repository.
# Needs java, mvn, python3 with venv, and kcat (Debian: default-jdk-headless maven python3-venv kcat).
# Existing installations are kept.
set -euo pipefail
from=$(dirname "$(readlink -f "$0")")
mkdir -p "${1:?usage: setup.sh DIR}"
cd "$1"
for program in java mvn python3 kcat; do
  command -v $program >/dev/null || { echo "setup.sh: $program is missing" >&2; exit 1; }
done
source "$from/../../support/install-once.sh"

install_jars lib "$from/pom.xml"
install_jars server "$from/server/pom.xml"
install_python "$from/requirements.txt"
# Codec plugins for kafkajs, a self-contained client, and two registry clients. The date pins their dependencies.
packages=(kafkajs@2.2.4 kafkajs-lz4@1.2.1 kafkajs-snappy@1.1.0 @platformatic/kafka@2.20.0
  @confluentinc/schemaregistry@1.10.1 @kafkajs/confluent-schema-registry@4.1.0 --before=2027-01-01)
once node_modules "${packages[*]}" npm install --loglevel=error --no-audit --no-package-lock --prefix . "${packages[@]}"
build_clients() {
  javac -cp 'lib/*' -d classes "$from"/clients/*.java "$from"/{tools,../recovery/kafka}/*.java
  cp "$from"/clients/*.mjs .
}
once classes \
  "$(javac --version; cat .lib.pins "$from"/clients/*.{java,mjs} "$from"/{tools,../recovery/kafka}/*.java | cksum)" \
  build_clients
