// Moves sealed segments to other loglets at an operator's request, without interrupting reads or writes
// (architecture.md 4.2, `modify`).
//
// A move can take a long time and its response can be lost, so it is idempotent: a retry joins the move in progress, or
// finds that it has finished.

import { ChainConflictError, type Segment, segmentByIndex } from '../../../loglets/chain.ts'
import { LogletLostError, LogletSpecError } from '../../../loglets/contract.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { SegmentMove } from '../../../wire/responses/log.ts'

export type MovedSegment = SegmentMove

export interface MoveOptions {
  /** Copies the segment even if it already has this spec, which gives it a new placement. */
  readonly force?: boolean
}

export class SegmentMoves {
  private readonly log: VirtualLog
  private readonly checkSpec: (spec: string) => Promise<void>
  private readonly running = new Map<number, { spec: string; done: Promise<MovedSegment> }>()

  /** `checkSpec` rejects if any broker could not open a loglet with the spec. */
  constructor(log: VirtualLog, checkSpec: (spec: string) => Promise<void>) {
    this.log = log
    this.checkSpec = checkSpec
  }

  /** @throws INVALID_SPEC, INVALID_REQUEST, RECONFIGURE_CONFLICT, LOG_LOST */
  async move(
    index: number,
    spec: string,
    { force = false }: MoveOptions = {},
  ): Promise<MovedSegment> {
    const inProgress = this.running.get(index)
    if (inProgress?.spec === spec) return inProgress.done
    if (inProgress !== undefined)
      throw new LogloomError(
        'RECONFIGURE_CONFLICT',
        `segment ${index} is being moved to ${inProgress.spec}`,
        { index },
      )
    const done = this.start(index, spec, force).finally(() => this.running.delete(index))
    this.running.set(index, { spec, done })
    return done
  }

  private async start(index: number, spec: string, force: boolean): Promise<MovedSegment> {
    const { log } = this
    try {
      await this.checkSpec(spec)
      if (log.isVolatile(spec))
        throw new LogletSpecError(`${spec} is volatile: sealed segments cannot be moved there`)
      // Another broker may just have sealed or moved the segment.
      await log.refresh()
      const { spec: from, isMerged } = this.sealed(index)
      if (from === spec && !force) return { index, moved: false, from, to: spec }
      const { installed } = await log.modify(index, spec)
      if (installed) return { index, moved: true, from, to: spec }
      // A background merge won the race. It happens only once per segment, so the move starts over.
      if (isMerged !== true && segmentByIndex(log.chain, index)?.isMerged === true)
        return await this.start(index, spec, force)
      throw new LogloomError(
        'RECONFIGURE_CONFLICT',
        `segment ${index} was moved or trimmed concurrently`,
        { index },
      )
    } catch (error) {
      if (error instanceof LogletLostError)
        throw new LogloomError('LOG_LOST', error.message, { index }, { cause: error })
      if (error instanceof ChainConflictError)
        throw new LogloomError('RECONFIGURE_CONFLICT', error.message, { index }, { cause: error })
      throw error
    }
  }

  private sealed(index: number): Segment {
    const { chain } = this.log
    const found = segmentByIndex(chain, index)
    if (found?.end !== undefined) return found
    const [first, last] = [chain.segments[0], chain.segments.at(-1)]
    throw new LogloomError(
      'INVALID_REQUEST',
      found === undefined
        ? `there is no segment ${index}: the log has segments ${first?.index} to ${last?.index}`
        : `segment ${index} is open`,
      { index },
      {
        hint:
          found === undefined
            ? '`logloom log describe` lists the segments'
            : '`logloom log switch` seals it, and only new records go to the new loglet',
      },
    )
  }
}
