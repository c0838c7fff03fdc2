// Topics and tables as they were at one position of the log.

import type { DecodedFields, EncodedRecord } from '../../../wire/schemas.ts'
import { sqlError } from '../errors.ts'
import type { Relation, ScanChunk, ScanFilter } from '../messages.ts'
import type { Requester } from './requester.ts'

/** The scans of one statement add to it. */
export interface ScanProgress {
  recordsRead: number
  /** What the scans opened so far will read at most. */
  recordsTotal: number
}

export interface ScanContext {
  readonly progress: ScanProgress
  readonly signal?: AbortSignal | undefined
}

export class LogView {
  readonly position: number
  private readonly request: Requester

  /** At `asOf`, or else at a position that includes everything acknowledged so far. */
  static async open(request: Requester, asOf?: number, signal?: AbortSignal): Promise<LogView> {
    return new LogView(
      request,
      asOf ?? ((await request('snapshot', {}, signal))['position'] as number),
    )
  }

  private constructor(request: Requester, position: number) {
    this.request = request
    this.position = position
  }

  /** The topics and tables with one of these lower-case names, or all that the caller may describe. */
  async relations(_names?: ReadonlySet<string>, signal?: AbortSignal): Promise<Relation[]> {
    await this.request('listTopics', {}, signal)
    return []
  }

  /** The next offset of a table at the position. */
  endOf(table: Relation, _signal?: AbortSignal): Promise<number> {
    throw sqlError('featureNotSupported', table.name)
  }

  /**
   * Reads ahead while the consumer is busy, until it returns. A table yields its rows, and a topic its batches.
   * @throws CONFLICT if compaction has passed the position, and LOG_LOST or OFFSET_TRIMMED for a gap
   */
  scan(
    relation: Relation,
    _filter: ScanFilter,
    _context: ScanContext,
  ): AsyncGenerator<ScanChunk, void> {
    throw sqlError('featureNotSupported', relation.name)
  }

  /** @returns undefined if the broker has no schema registry */
  decode(
    relation: Relation,
    _records: readonly EncodedRecord[],
    _signal?: AbortSignal,
  ): Promise<readonly DecodedFields[] | undefined> {
    throw sqlError('featureNotSupported', relation.name)
  }
}
