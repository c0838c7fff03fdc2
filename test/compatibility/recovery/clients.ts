// All clients of the recovery test. A new application or public operation adds one, or extends one.

import { adminClients } from './clients/admin.ts'
import { canary } from './clients/canary.ts'
import { httpClients } from './clients/http.ts'
import { longCalls } from './clients/long-calls.ts'
import { withOlderSdk } from './clients/older-sdk.ts'
import { positionClients } from './clients/positions.ts'
import { readers } from './clients/readers.ts'
import { serializer } from './clients/registry.ts'
import { sqlClient } from './clients/sql.ts'
import { tableClients } from './clients/tables.ts'
import { undoClient } from './clients/undo.ts'
import { auditor } from './clients/verifiable.ts'
import { writers } from './clients/writers.ts'
import { zookeeperClients } from './clients/zookeeper.ts'
import { kafkaClients } from './kafka/clients.ts'
import { readerClients } from './oracle/reader.ts'
import { writerClients } from './oracle/writer.ts'
import type { RecoveryClient } from './types.ts'

const sdkClients = [
  ...writers.flatMap(writerClients),
  ...readers.flatMap(readerClients),
  ...tableClients,
]

/** A client for each kind of id, in the scenarios in which ids can collide. */
const overtaken = sdkClients.filter(({ name }) =>
  /^(producers|transaction|table|read|consumer|queue|watch|compare-and-set|lock|lease)\.(new-)?overtaken$/.test(
    name,
  ),
)

export const clients: readonly RecoveryClient[] = [
  canary,
  ...sdkClients,
  ...overtaken.map(withOlderSdk),
  ...positionClients,
  ...longCalls,
  ...adminClients,
  ...httpClients,
  ...zookeeperClients,
  sqlClient,
  auditor,
  serializer,
  undoClient,
  ...kafkaClients,
]
