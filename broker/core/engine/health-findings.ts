// The broker core's findings for `health`.

import { lastSegment } from '../../../loglets/chain.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { type Finding, finding, storageFull } from '../host/health.ts'
import type { StateMachine } from '../state/state-machine.ts'
import type { Applier } from './applier.ts'
import { ownershipFindings } from './not-owner.ts'
import type { Persister } from './persister.ts'
import type { Proposer } from './proposer.ts'

const corruptRangesShown = 10
/** Longer than a failover or a slow sync takes. */
const stallMs = 10_000
/** The usual default transaction timeout of clients. */
const defaultTimeoutMs = 60_000

/** Reports a state store without space. */
export function storeFindings({ stalled }: Persister): readonly Finding[] {
  const text =
    'free up space in the data directory: the state cannot be stored, and writes are rejected'
  return stalled ? [storageFull(text)] : []
}

/** Reports that apply or the proposer makes no progress, whatever the cause. */
export function stallFindings(applier: Applier, proposer: Proposer): readonly Finding[] {
  const stalled = (what: string, ms: number): Finding =>
    finding(
      'BROKER_STALLED',
      `check the disks, the log's storage and the broker's log: ${what} for ${Math.floor(ms / 1000)} s`,
    )
  if (applier.stalledMs >= stallMs) return [stalled('no log entry was applied', applier.stalledMs)]
  if (proposer.stalledMs < stallMs) return []
  return [{ ...stalled('no write has completed', proposer.stalledMs), isServing: true }]
}

/** Reports foreign ownership, a missing provider, weak durability, and volatile or lost segments. */
export function logFindings(log: VirtualLog, durableSpec: string | undefined): readonly Finding[] {
  const findings = [...ownershipFindings(log.ownershipProblem)]
  if (log.missingProvider !== undefined) {
    const remedy = 'add the module to logletModules, and restart this broker'
    findings.push(finding('LOGLET_MODULE_MISSING', `${remedy}: ${log.missingProvider.message}`))
  }
  const open = lastSegment(log.chain).spec
  const { unsyncedMs: ms, durability } = log.registry.properties(open)
  if (ms > 0 && ms < Infinity)
    findings.push(finding('DURABILITY_REDUCED', `the log is ${open}: ${durability}`))
  const lost = log.lostSegments()
  const volatile = log.volatileSegments()
  for (const segment of volatile) {
    const { start, end, spec } = segment
    const text = `log positions ${start} to ${end ?? 'the tail'} are volatile: ${spec} does not survive a restart`
    // Without a durable spec, the operator chose an in-memory log on purpose.
    if (durableSpec === undefined) findings.push(finding('DURABILITY_REDUCED', text))
    else if (end === undefined)
      findings.push(
        finding(
          'LOG_VOLATILE',
          `${text}; run \`logloom log switch ${durableSpec}\` for durability`,
        ),
      )
    else if (lost.includes(segment))
      findings.push(finding('SEGMENT_LOST', `${text}; its records are lost`))
    else findings.push(finding('LOG_VOLATILE', `${text}; it is being copied to ${durableSpec}`))
  }
  for (const { index, spec, start, end } of lost) {
    if (volatile.some(segment => segment.index === index)) continue
    const text = `segment ${index} (${spec}, ${start} to ${end ?? 'the tail'}) is lost`
    findings.push(
      finding(
        'SEGMENT_LOST',
        `restore the data directory from a backup, or accept the gap: ${text}`,
      ),
    )
  }
  return findings
}

/** `ranges` maps log positions to descriptions. */
export function corruptionFindings(ranges: ReadonlyMap<number, string>): readonly Finding[] {
  const shown = [...ranges].slice(0, corruptRangesShown)
  return shown.map(([lsn, detail]) =>
    finding(
      'LOG_CORRUPT',
      `run \`logloom log verify\`: log position ${lsn} is corrupt (${detail})`,
    ),
  )
}

/** Reports the oldest open transaction once it has blocked readers for a while. */
export function transactionFindings(machine: StateMachine, now: number): readonly Finding[] {
  const [oldest] = machine.transactions.registry.open()
  if (oldest === undefined || now - oldest.startedAt < defaultTimeoutMs) return []
  const { number, places, startedAt, transactionalId } = oldest
  const seconds = Math.floor((now - startedAt) / 1000)
  const [first] = places.values()
  const topic = first === undefined ? undefined : machine.topics.byId.get(first.topicId)?.name
  const where = topic === undefined ? '' : ` of ${topic}[${first?.partition}]`
  const others = places.size > 1 ? ` and ${pluralize(places.size - 1, 'more partition')}` : ''
  return [
    finding(
      'TRANSACTION_BLOCKING',
      `run \`logloom transaction abort ${number}\` if its client is gone: transaction ${number} of ` +
        `${transactionalId} has been open for ${seconds} s and is blocking readers${where}${others}`,
    ),
  ]
}
