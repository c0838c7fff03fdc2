// The rules of a read-only broker, which serves a private fork of a log (loglets/metastore/fork.ts). Commands that
// consumers and snapshots need are applied to the fork, and are lost when the broker stops. All others are rejected.

import { lsn } from '../../../loglets/contract.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { formatIsoSeconds } from '../../../wire/text/iso-time.ts'
import { type Finding, finding } from '../host/health.ts'
import type { Command } from '../state/commands.ts'
import type { Moment } from '../state/undo/undo-machine.ts'

const localCommands: ReadonlySet<Command['type']> = new Set([
  'joinGroup',
  'leaveGroup',
  'attachMember',
  'detachMember',
  'releasePartitions',
  'commitOffsets',
  'sweepGroups',
  'arrangeClassicGroup',
  'commitClassicOffsets',
  'openShareGroup',
  'acquireRecords',
  'acknowledgeRecords',
  'releaseRecords',
  'sweepShareGroups',
  'markLeftTopics',
  'recordGroupStarts',
  'recordGroupError',
  // Consumers number their commits with a producer id.
  'initProducer',
  'holdSnapshot',
  'releaseSnapshot',
  'stamp',
])

const trimRemedy =
  'restart the read-only broker for a newer state, or run it on a copy of the bucket'

/** Where and when the fork left the source. */
type ForkEnd = Readonly<Pick<Moment, 'position' | 'time'>>

export class ReadOnlyMode {
  /** Present with the setting `asOf`. TTLs are compared with its time. */
  readonly moment: Readonly<Moment> | undefined
  readonly end: ForkEnd
  private readonly source: string
  private trimError: LogloomError | undefined

  /** `source` names the storage of the log, which was forked at `end`. */
  constructor(source: string, end: ForkEnd, moment: Readonly<Moment> | undefined) {
    this.moment = moment
    this.source = source
    this.end = end
  }

  allows({ type }: Command): boolean {
    return localCommands.has(type)
  }

  /** The response to every write. */
  writeError(): LogloomError {
    return new LogloomError('READ_ONLY', 'this broker is read-only: nothing was written')
  }

  /** Called for a batch that is live in this broker's state, but trimmed in the source. @throws LOG_LOST */
  onTrimmed(position: number): never {
    this.trimError = new LogloomError(
      'LOG_LOST',
      `the writing brokers have trimmed log position ${position} since this read-only broker started`,
      { position },
      { hint: trimRemedy },
    )
    throw this.trimError
  }

  /** `oldest` is the position of the first live batch. @throws LOG_LOST */
  async checkNotTrimmed(log: VirtualLog, oldest: number): Promise<void> {
    if (oldest >= this.end.position) return
    const [item] = await log.readHeads(lsn(oldest), lsn(oldest + 1), 1)
    if (item?.kind === 'gap' && item.gap === 'trimmed') this.onTrimmed(oldest)
  }

  /** For `health`. */
  findings(): readonly Finding[] {
    const { source, moment, trimError } = this
    const position = moment?.position ?? this.end.position
    const time = moment === undefined ? '' : ` (${formatIsoSeconds(moment.time)})`
    return [
      finding(
        'READ_ONLY',
        `read-only: serves ${source} as of log position ${position}${time}, and rejects writes`,
      ),
      ...(trimError === undefined
        ? []
        : [finding('READ_ONLY_OUTDATED', `${trimRemedy}: ${trimError.message}`)]),
    ]
  }
}
