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
if [ ! -e lib/.done ]; then
  mvn -q -f "$from/pom.xml" dependency:copy-dependencies -DoutputDirectory="$PWD/lib"
  touch lib/.done
fi
if ! cmp -s "$from/server/pom.xml" server/.done; then
  mvn -q -f "$from/server/pom.xml" dependency:copy-dependencies -DoutputDirectory="$PWD/server"
  cp "$from/server/pom.xml" server/.done
fi
python_clients='confluent-kafka[avro,protobuf,json,schemaregistry]
  aiokafka[lz4,snappy,zstd] kafka-python[lz4,snappy,zstd]'
if [ "$(cat venv/.done 2>/dev/null)" != "$python_clients" ]; then
  python3 -m venv venv
  # shellcheck disable=SC2086 # word splitting is intended
  venv/bin/pip -q install $python_clients
  echo "$python_clients" >venv/.done
fi
# Codec plugins for kafkajs, and a self-contained client.
[ -e node_modules/kafkajs ] ||
  npm install --silent --no-audit --no-fund --prefix . kafkajs@2 kafkajs-lz4@1 kafkajs-snappy@1 @platformatic/kafka@1
# Unchanged clients are not rewritten, because another run may be using them.
checksum=$(cat "$from"/clients/*.{java,mjs} "$from"/tools/*.java | cksum)
if [ "$(cat classes/.done 2>/dev/null)" != "$checksum" ]; then
  javac -cp 'lib/*' -d classes "$from"/clients/*.java "$from"/tools/*.java
  cp "$from"/clients/*.mjs .
  echo "$checksum" >classes/.done
fi
