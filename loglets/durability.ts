// Describes the durability guarantee of a spec for operators. Shown by `log switch`, the console and health.

import { pluralize } from '../wire/text/plural.ts'
import { syncIntervalOf } from './file/sync-interval.ts'
import { parseKafkaAddress } from './kafka/address.ts'
import { majority } from './majority.ts'
import { decodePlacement } from './native/placement.ts'
import { s3LocationOf } from './s3/s3-address.ts'
import { formatSpec, leafKindOf, leafOf, parseSpec } from './spec.ts'

/** The spec without its `striped` levels. @throws {LogletSpecError} */
export function leafSpecOf(spec: string): string {
  return formatSpec(leafOf(parseSpec(spec)))
}

/**
 * Equal for specs whose loglets share a namespace on a storage backend, whatever their stripes and options. For
 * comparisons only. @throws {LogletSpecError}
 */
export function locationOf(spec: string): string {
  const leaf = leafOf(parseSpec(spec))
  if (leaf.address === undefined) return leaf.kind
  if (leaf.kind === 's3') return `s3://${s3LocationOf(leaf.address)}`
  // The options of a custom backend may be part of its location.
  const isBuiltIn = leaf.kind === 'kafka' || Object.hasOwn(backendGuarantees, leaf.kind)
  return isBuiltIn ? formatSpec(leaf).replace(/\/?(\?.*)?$/s, '') : formatSpec(leaf)
}

/** How long acked records may stay unsynced; undefined if acks wait for a sync. @throws {LogletSpecError} */
export function unsyncedMsOf(spec: string): number | undefined {
  const leaf = leafOf(parseSpec(spec))
  return leaf.kind === 'file' || leaf.kind === 'native' ? syncIntervalOf(leaf) : undefined
}

/** The kind of storage backend, such as `zookeeper`; undefined for built-in storage. @throws {LogletSpecError} */
export function backendOf(spec: string): string | undefined {
  const leaf = leafOf(parseSpec(spec))
  return leaf.address === undefined ? undefined : leaf.kind
}

const backendGuarantees: Readonly<Record<string, string>> = {
  zookeeper: 'acked records are on the disks of a majority of the ZooKeeper servers',
  etcd: 'acked records are on the disks of a majority of the etcd servers',
  s3: 'acked records are in the bucket, as durable as its provider guarantees',
}

/** One sentence without the final period. @throws {LogletSpecError} */
export function describeDurability(spec: string): string {
  const leaf = leafOf(parseSpec(spec))
  const ms = unsyncedMsOf(spec)
  if (leaf.kind === 'kafka' && leaf.address !== undefined) return describeKafka(leaf.address)
  if (leaf.address !== undefined)
    return backendGuarantees[leaf.kind] ?? `acked records are as durable as ${leaf.kind} guarantees`
  if (leaf.kind === 'memory')
    return 'acked records are in memory and are lost when the broker stops'
  if (leaf.kind === 'native')
    return ms === undefined
      ? 'acked records are on the disks of a majority of their log servers'
      : `acked records are in the memory of a majority of their log servers and on disk within ${ms} ms: ` +
          'a power failure on one node loses none, ' +
          `a simultaneous power failure on a majority loses up to the last ${ms} ms`
  return ms === undefined
    ? 'acked records are on disk'
    : `acked records are on disk within ${ms} ms: a broker crash loses none, ` +
        `a power failure or machine crash loses up to the last ${ms} ms`
}

function describeKafka(address: string): string {
  const { replicas } = parseKafkaAddress(address)
  return replicas === 1
    ? 'acked records are in the memory of one Kafka node, which does not sync them: ' +
        'a power failure there loses the latest ones, and a disk failure all'
    : `acked records are in the memory of at least ${majority(replicas)} of ${replicas} Kafka replicas, ` +
        'which do not sync them: a simultaneous power failure on those loses the latest ones'
}

/** A loglet that exists or could be created. */
export interface PlacedSpec {
  readonly spec: string
  readonly placement?: readonly string[] | undefined
}

/** The ways in which `to` is less durable than `from`, as sentences without the final period. */
export function durabilityLosses(from: PlacedSpec, to: PlacedSpec): readonly string[] {
  if (leafKindOf(from.spec) === 'memory') return []
  if (leafKindOf(to.spec) === 'memory') return ['records are kept in memory only']
  const losses: string[] = []
  const [fromMs = 0, toMs = 0] = [unsyncedMsOf(from.spec), unsyncedMsOf(to.spec)]
  if (toMs > fromMs)
    losses.push(
      fromMs === 0
        ? `records are acked up to ${toMs} ms before they are synced`
        : `the sync interval grows from ${fromMs} ms to ${toMs} ms`,
    )
  if (backendOf(to.spec) === 'kafka' && backendOf(from.spec) !== 'kafka' && fromMs === 0)
    losses.push('records are acked before Kafka syncs them')
  const [had, has] = [replicasOf(from), replicasOf(to)]
  if (has !== undefined && has < (had ?? backendReplicas))
    losses.push(
      had === undefined
        ? `records have ${pluralize(has, 'replica')} instead of the replication of ${backendOf(from.spec)}`
        : `records have ${pluralize(has, 'replica')} instead of ${had}`,
    )
  return losses
}

/** A storage backend does not tell how it replicates; assume the usual factor. */
const backendReplicas = 3

/** The replica count of the least replicated leaf; undefined if the storage backend decides it. */
function replicasOf({ spec, placement = [] }: PlacedSpec): number | undefined {
  const { kind, address } = leafOf(parseSpec(spec))
  if (address !== undefined)
    return kind === 'kafka' ? parseKafkaAddress(address).replicas : undefined
  if (kind !== 'native') return 1
  return Math.min(...placement.map(text => decodePlacement(text).servers.length))
}
