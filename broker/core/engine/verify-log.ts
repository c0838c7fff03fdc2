import { isPromotionGap, segmentAt } from '../../../loglets/chain.ts'
import type { Lsn } from '../../../loglets/contract.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import type { LogVerification } from '../../../wire/responses/log.ts'
import type { Unbranded } from '../../../wire/responses/responses.ts'
import type { StateMachine } from '../state/state-machine.ts'
import { findMissingObjects } from './check-store.ts'
import { isUnavailable } from './healer.ts'
import { readWithRefresh } from './read/read-with-refresh.ts'

export type VerifyResult = Unbranded<LogVerification>

const verifyReadBytes = 4 << 20
const lostDetail = 'the loglet cannot read these positions'

/** Reads the log and the backend's checkpoints, and reports what is unreadable. `sync` catches up first. */
export async function verifyLog(
  log: VirtualLog,
  machine: StateMachine,
  sync: () => Promise<void>,
): Promise<VerifyResult> {
  const damaged: VerifyResult['damaged'][number][] = []
  const end = await sync().then(
    () => machine.applied,
    (error: Error) => {
      const { applied } = machine
      damaged.push({ from: applied, to: applied, kind: 'unreachable', detail: error.message })
      return applied
    },
  )
  const objects = await findMissingObjects(log, end)
  damaged.push(...objects)
  let entries = 0
  let bytes = 0
  // A mirror may begin before its primary's trim point. Only the history needs that part.
  for (let at = Math.max(log.trimPoint, machine.meter.trimPoint); at < end; ) {
    const from = at as Lsn
    const skipped = objects.find(({ to }) => to > from)
    if (skipped !== undefined && skipped.from <= from) {
      at = skipped.to
      continue
    }
    const items = await readWithRefresh(log, () =>
      log.readNext(from, Math.min(end, skipped?.from ?? end) as Lsn, verifyReadBytes),
    ).catch((error: Error) => {
      if (isUnavailable(error)) return error
      throw error
    })
    if (items instanceof Error) {
      const to = Math.min(end, log.chain.segments.find(s => s.start > from)?.start ?? end)
      damaged.push({ from, to, kind: 'unreachable', detail: items.message })
      at = to
      continue
    }
    for (const item of items) {
      if (item.kind === 'entry') {
        entries++
        bytes += item.bytes.length
        at = item.lsn + 1
        continue
      }
      if (item.gap === 'lost' && !isPromotionGap(log.chain, item.from))
        damaged.push({ from: item.from, to: item.to, kind: 'lost', detail: lostDetail })
      at = item.to
    }
  }
  for (const { record, error } of await log.checkpoints.verify()) {
    const { applied, spec } = record
    const detail = `the checkpoint on ${spec} cannot be read, and will be replaced: ${error.message}`
    damaged.push({ from: applied, to: applied, kind: 'checkpoint', detail })
  }
  return { ok: damaged.length === 0, entries, bytes, damaged }
}

/** Whether the log already explains a gap at this position as an accepted loss, a power failure or a lost segment. */
export function isKnownLoss(log: VirtualLog, at: number): boolean {
  const { id, holes = [], missing = [], discarded = [] } = segmentAt(log.chain, at as Lsn) ?? {}
  const isRecorded = [holes, missing, discarded]
    .flat()
    .some(({ from, to }) => from <= at && at < to)
  return isRecorded || log.lostSegments().some(segment => segment.id === id)
}
