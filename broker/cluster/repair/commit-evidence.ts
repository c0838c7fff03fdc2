// The segments in which this node has seen a commit past the chain's end (excluded-entries.ts). Their ids are stored
// with the state, because a restart loses the other evidence while the state may still include the lost entries.

import { type Chain, ChainInvalidError, decodeChain, lastSegment } from '../../../loglets/chain.ts'
import { readFile, replaceFile } from '../../../loglets/metastore/atomic-file.ts'
import type { Disk } from '../../../loglets/ports/ports.ts'
import type { BrokerLogger } from '../../core/host/logger.ts'

export interface CommitEvidenceOptions {
  readonly disk: Disk
  readonly logger: BrokerLogger
  /** This node's copy of the metastore's value at its start, if it stores one. */
  readonly storedChain: Uint8Array | undefined
  /** The position of its state at its start. */
  readonly storedPosition: number
}

const directory = 'state'
const name = 'past-end'

export class CommitEvidence {
  private readonly options: CommitEvidenceOptions
  private ids: readonly string[] = []
  private writing = Promise.resolve()

  constructor(options: CommitEvidenceOptions) {
    this.options = options
  }

  /** Adds the segment that was open when this node stopped, if the stored state is past its end. */
  async load({ segments }: Chain): Promise<void> {
    const { disk, storedChain, storedPosition } = this.options
    const lines = new TextDecoder().decode(await readFile(disk, `${directory}/${name}`)).split('\n')
    this.ids = lines.filter(line => segments.some(({ id }) => id === line))
    const lastId = findLastSegmentId(storedChain)
    const last = segments.find(({ id }) => id === lastId)
    if (last?.end !== undefined && storedPosition > last.end) await this.add(last.id)
  }

  has(segmentId: string): boolean {
    return this.ids.includes(segmentId)
  }

  /** Never rejects. */
  add(segmentId: string): Promise<void> {
    if (!this.has(segmentId)) {
      this.ids = [...this.ids, segmentId]
      this.writing = this.writing.then(() => this.store())
    }
    return this.writing
  }

  private async store(): Promise<void> {
    const { disk, logger } = this.options
    try {
      await disk.mkdir(directory)
      await replaceFile(disk, directory, name, [new TextEncoder().encode(this.ids.join('\n'))])
    } catch (error) {
      logger.warn({ err: error }, `cannot write ${directory}/${name}: check the data disk`)
    }
  }
}

export function findLastSegmentId(value: Uint8Array | undefined): string | undefined {
  try {
    return value && lastSegment(decodeChain(value)).id
  } catch (error) {
    if (!(error instanceof ChainInvalidError)) throw error
    // It is a handover notice, or corrupt. Opening the log reports that, unless the other nodes have a later value.
    return undefined
  }
}
