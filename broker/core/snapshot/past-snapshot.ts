// A snapshot of a past moment: the state of then, in a scratch store, and a reader for its batches. The state does not
// change, so the snapshot is consistent however long it is read. A batch that the log has lost since is an error.

import { runSliced } from '../../../wire/async/time-slice.ts'
import type { LogloomError } from '../../../wire/errors.ts'
import { Reader } from '../engine/read/reader.ts'
import { TailCache } from '../engine/read/tail-cache.ts'
import { hasPosition, type PastLog, unavailable } from '../engine/undo/past-log.ts'
import type { PastState } from '../engine/undo/rebuild-past.ts'
import type { StateMachine } from '../state/state-machine.ts'
import { rowsPerStep, type Steps } from '../state/steps.ts'
import { isHidden, isVisible, type TopicState } from '../state/topics/topics.ts'
import type { Moment } from '../state/undo/undo-machine.ts'
import { packImage, type SnapshotImage } from './image.ts'
import { copyState, type SecurityCopy } from './state-copy.ts'

export class PastSnapshot {
  readonly machine: StateMachine
  readonly moment: Readonly<Moment>
  readonly reader: Reader
  private readonly log: PastLog
  /** By name. */
  private readonly topics: ReadonlyMap<string, TopicState>

  /** With `force`, a batch that is lost reads as a gap. */
  constructor(log: PastLog, { machine, moment }: PastState, force: boolean) {
    this.log = log
    this.machine = machine
    this.moment = moment
    this.topics = restorableTopics(machine)
    const fail = (position: number, detail = 'trimmed'): never => {
      throw unavailable(
        `the batch at log position ${position} cannot be read any longer: ${detail}`,
      )
    }
    this.reader = new Reader({
      log,
      topics: machine.topics,
      history: machine.transactions.history,
      cache: new TailCache(0),
      onCorruption: force ? () => {} : fail,
      onTrimmed: fail,
      sync: async () => {},
    })
  }

  /** A topic of the image. */
  topic(name: string): TopicState | undefined {
    return this.topics.get(name)
  }

  /** `rights` are those of today. @throws LIMIT_EXCEEDED */
  async capture(rights: SecurityCopy | undefined): Promise<SnapshotImage> {
    const all = await runSliced(copyState(this.machine, false), 'background')
    const { position, time } = this.moment
    return packImage({ ...all, position, time, rights })
  }

  /** Finds trimmed batches before anything is copied. @throws HISTORY_UNAVAILABLE */
  checkBatches(): Promise<void> {
    return runSliced(this.findTrimmed(), 'background')
  }

  private *findTrimmed(): Steps {
    const { chain, trimPoint } = this.log
    if (trimPoint === 0 && !chain.segments.some(({ isTrimmed }) => isTrimmed)) return
    let count = 0
    for (const { name, partitions } of this.topics.values()) {
      for (const state of partitions) {
        for (const entry of this.machine.topics.entriesFrom(state, state.start)) {
          if (entry.length > 0 && !hasPosition(this.log, entry.lsn))
            throw notWhole(name, state.partition, entry.base, 'no longer has')
          if (++count % rowsPerStep === 0) yield
        }
        yield
      }
    }
  }
}

/** By name, in the order of their ids. */
export function restorableTopics({ topics }: StateMachine): ReadonlyMap<string, TopicState> {
  const all = [...topics.byId.values()].filter(each => isVisible(each) && !isHidden(each))
  return new Map(all.map(topic => [topic.name, topic]))
}

export function notWhole(
  topic: string,
  partition: number,
  offset: number,
  problem: 'no longer has' | 'cannot read',
): LogloomError {
  return unavailable(
    `${topic} cannot be restored whole: the log ${problem} offset ${offset} of partition ${partition}`,
    problem === 'cannot read'
      ? 'repair the storage, or get the other records with `logloom snapshot create --force` as of that moment'
      : undefined,
  )
}
