// DescribeLogDirs (KIP-113, KIP-827, KIP-1066).
//
// Kafka keeps a partition in one directory. Here all partitions share one log, which is striped over the directories,
// so a partition's size is divided among them in proportion to the log's files in each. Sums by partition, topic and
// broker are exact. A broker lists the partitions of which the metadata shows it as a replica.

import { describeLogDirs as describeLogDirsApi } from '../../../wire/kafka/messages/brokers.ts'
import type { LogDirStatus } from '../../../wire/responses/log.ts'
import { diskSpace } from '../../core/host/disk-space.ts'
import type { PartitionState } from '../../core/state/topics/topics.ts'
import type { AdminContext } from '../../service/context.ts'
import { defineHandler, type RequestContext } from '../api-handler.ts'
import { kafkaError } from '../errors.ts'
import { firstSlot } from '../partition-placement.ts'

type Directory = Omit<LogDirStatus, 'id' | 'writtenBytes'>

/** A directory's part of each partition, as the range `[from, to)` within `[0, 1)`. */
interface Share {
  readonly from: number
  readonly to: number
}

export const describeLogDirs = defineHandler({
  api: describeLogDirsApi,
  versions: [1, 5],
  async handle(
    { caller, context, localEndpoint, metadata }: RequestContext<AdminContext>,
    { topics },
  ) {
    caller.access?.requireCluster('describe')
    await context.broker.fresh()
    const requested = new Map(topics?.map(({ name, partitions }) => [name, new Set(partitions)]))
    const placement = metadata.placement(metadata.brokers(localEndpoint))
    const { ownNodeId } = metadata
    const selected = [...context.broker.topics()]
      .filter(({ name }) => topics === null || requested.has(name))
      .map(({ name, partitions }) => {
        const first = firstSlot(name)
        const isListed = ({ partition }: PartitionState): boolean =>
          requested.get(name)?.has(partition) !== false &&
          placement.replicas(first + partition).replicaNodes.includes(ownNodeId)
        return { name, partitions: partitions.filter(isListed) }
      })
    const topicsOf = ({ from, to }: Share) =>
      selected.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ bytes, partition: index }) => ({
          index,
          sizeBytes: Math.round(bytes * to) - Math.round(bytes * from),
        })),
      }))
    const known = context.logDirs()
    const dirs = known.length > 0 ? known : [placeholderDirectory(context.settings.data)]
    const shares = sharesOf(dirs)
    return {
      logDirs: dirs.map(({ path, state, totalBytes = -1, freeBytes = -1 }, i) => {
        const share = shares[i] as Share
        return {
          errorCode: state === 'offline' ? kafkaError.kafkaStorageError : 0,
          path,
          totalBytes,
          usableBytes: freeBytes,
          isCordoned: state === 'cordoned',
          topics: share.to > share.from ? topicsOf(share) : [],
        }
      }),
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode, logDirs: [] }),
})

/** For a broker that keeps nothing on disk: Kafka's clients take an empty list for a denied request. */
function placeholderDirectory(path: string): Directory {
  const space = diskSpace(path)
  return { path, state: 'online', ...(space && { totalBytes: space.total, freeBytes: space.free }) }
}

/** If no directory holds a part of the log, the first one that is not offline gets the partitions. */
function sharesOf(dirs: readonly Directory[]): readonly Share[] {
  const isEmpty = dirs.every(({ usedBytes = 0 }) => usedBytes === 0)
  const first =
    dirs.find(({ state }) => state === 'online') ?? dirs.find(({ state }) => state !== 'offline')
  const weights = dirs.map(dir => (isEmpty ? Number(dir === first) : (dir.usedBytes ?? 0)))
  const total = weights.reduce((sum, weight) => sum + weight, 0) || 1
  let sum = 0
  return weights.map(weight => {
    sum += weight
    return { from: (sum - weight) / total, to: sum / total }
  })
}
