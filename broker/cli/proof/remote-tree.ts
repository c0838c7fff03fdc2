// A partition's tree as a broker serves it. Nothing that it returns can be trusted before it is checked against a root.

import type { Connection } from '../../../client/connection/connection.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { array, bin, optUint, str, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { type Checkpoint, parseCheckpoint } from '../../applications/verifiable/tlog/checkpoint.ts'
import type { SourceItem } from '../../applications/verifiable/tlog/entries.ts'
import { type Frontier } from '../../applications/verifiable/tlog/merkle.ts'
import { type Origin, parseOrigin } from '../../applications/verifiable/tlog/origin.ts'
import { decodeTile, frontierOf, type Tile } from '../../applications/verifiable/tlog/tiles.ts'
import { latin1Of } from '../../core/batches/latin1.ts'

/** A parsed checkpoint of a Logloom partition. */
export interface SignedTree extends Checkpoint, Origin {
  readonly note: string
}

export const proofInvalid = (message: string, hint?: string): LogloomError =>
  new LogloomError('PROOF_INVALID', message, {}, hint === undefined ? {} : { hint })

/** Does not verify the signature. `source` names the note in the error. @throws PROOF_INVALID */
export function parseSignedTree(note: string, source: string): SignedTree {
  const checkpoint = parseCheckpoint(note)
  const origin = checkpoint && parseOrigin(checkpoint.origin)
  if (checkpoint !== undefined && origin !== undefined) return { ...checkpoint, ...origin, note }
  throw proofInvalid(`${source} does not contain a valid checkpoint`)
}

export async function partitionsOf(
  connection: Connection,
  topic: string,
): Promise<readonly number[]> {
  const count = uint(await connection.call('describeTopic', { topic, brief: true }), 'partitions')
  return Array.from({ length: count }, (_, partition) => partition)
}

export class RemoteTree {
  readonly signed: SignedTree
  /** The partition's end offset, which may be beyond the tree's. */
  readonly end: number
  /** The number of offsets between the tree's end and `end` that are in a jump. */
  readonly skipped: number
  private readonly connection: Connection

  private constructor(connection: Connection, signed: SignedTree, end: number, skipped = 0) {
    this.connection = connection
    this.signed = signed
    this.end = end
    this.skipped = skipped
  }

  /** Fetches the checkpoint of the current tree, or of the last one that starts at or before `offset`. */
  static async open(
    connection: Connection,
    target: { readonly topic: string; readonly partition: number; readonly offset?: number },
  ): Promise<RemoteTree> {
    const response = await connection.call('fetchCheckpoint', target)
    const signed = parseSignedTree(str(response, 'checkpoint'), "the broker's response")
    if (signed.topic !== target.topic || signed.partition !== target.partition)
      throw proofInvalid(
        `the broker sent the checkpoint of ${signed.origin} for ${target.topic}[${target.partition}]`,
      )
    return new RemoteTree(connection, signed, uint(response, 'end'), optUint(response, 'skipped'))
  }

  get name(): string {
    return `${this.signed.topic}[${this.signed.partition}]`
  }

  /** The entries or hashes of a tile. @throws PROOF_INVALID */
  async tile(tile: Tile): Promise<readonly string[]> {
    const { topic, partition, first: offset } = this.signed
    const response = await this.connection.call('fetchTile', { topic, partition, offset, ...tile })
    const items = decodeTile(tile, latin1Of(bin(response, 'data')))
    if (items !== undefined) return items
    throw proofInvalid(`${this.name}: tile ${tile.level}/${tile.index} is malformed`)
  }

  /** See {@link frontierOf}. */
  frontier(range: readonly [number, number]): Promise<Frontier> {
    return frontierOf(range, this.signed.size, tile => this.tile(tile))
  }

  /** The items from an offset on; at least one. Batches are as stored, since records lack repeated headers. */
  async read(from: number): Promise<readonly SourceItem[]> {
    const { topic, partition } = this.signed
    try {
      const fields = { topic, partition, from, maxWaitMs: 0, stored: true }
      const items = array(await this.connection.call('fetch', fields), 'items') as readonly Frame[]
      if (items.length === 0) throw proofInvalid(`${this.name} has no record at offset ${from}`)
      return items.map(item =>
        'gap' in item
          ? { offset: uint(item, 'offset'), gap: str(item, 'gap'), next: uint(item, 'next') }
          : { offset: uint(item, 'offset'), batch: bin(item, 'batch') },
      )
    } catch (error) {
      if (!(error instanceof LogloomError && error.code === 'OFFSET_TRIMMED')) throw error
      return [{ offset: from, gap: 'trimmed', next: uint(error.details, 'start') }]
    }
  }
}
