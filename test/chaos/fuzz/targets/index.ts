// All targets by name.

import type { Target } from '../target.ts'
import { acls } from './acls.ts'
import { batches, batchesGzip } from './batches.ts'
import { client } from './client.ts'
import { checkpoints, entries } from './entries.ts'
import { frames } from './frames.ts'
import { httpRecords } from './http-records.ts'
import { kafkaRequests } from './kafka-requests.ts'
import { logFiles } from './log-files.ts'
import { peerStreams } from './peer-streams.ts'
import { requests } from './requests.ts'
import { snapshots } from './snapshots.ts'
import { tableCommands } from './table-commands.ts'
import { arguments_, commandLines, settings, specs } from './texts.ts'
import { tokens } from './tokens.ts'
import { chains, metastore, peers } from './values.ts'
import { zookeeperRequests } from './zookeeper-requests.ts'

export const targets: readonly Target[] = [
  frames,
  batches,
  batchesGzip,
  requests,
  kafkaRequests,
  zookeeperRequests,
  httpRecords,
  entries,
  tableCommands,
  checkpoints,
  logFiles,
  chains,
  metastore,
  peers,
  peerStreams,
  settings,
  specs,
  arguments_,
  commandLines,
  client,
  tokens,
  acls,
  snapshots,
]
