// Records the appends of several writers, and checks a loglet's content against them.

import assert from 'node:assert/strict'
import {
  type Conflict,
  type Entry,
  type Loglet,
  LogletError,
  LogletSealedError,
  type Position,
} from '../contract.ts'
import { bytesOf, entryOf, readAll } from './suite.ts'

/** What became of one call: its position if it was acked. */
type Outcome = Position | 'refused' | 'unknown'

/** What each position holds: the number of an entry, or a filler. */
export type Content = readonly (number | 'filler')[]

/** Retries that a history allows beyond one per entry. */
const spareRetries = 10

export class AppendHistory {
  /** By entry number. Each attempt appends a new entry, so a duplicate is always the loglet's fault. */
  private readonly outcomes: Outcome[] = []
  private entries = 0
  private retries = 0
  /** One past the highest acked position. */
  ackedTail = 0

  /**
   * Appends an entry, and retries after refused and unknown outcomes. Contention may cost retries, but on average no
   * more than one per entry. Asserts that the position is past all that were acked before the call, on any handle.
   * @throws {LogletSealedError}
   */
  async append(handle: Loglet, length?: number): Promise<Position> {
    this.entries++
    for (;;)
      try {
        return (await this.attempt(entry => handle.append(entry), length)) as Position
      } catch (error) {
        if (!(error instanceof LogletError) || error instanceof LogletSealedError) throw error
        assert.ok(
          ++this.retries <= this.entries + spareRetries,
          `${this.retries} appends failed for ${this.entries} entries, the last with: ${error.message}`,
        )
      }
  }

  /** Appends a new entry through `call`, once. */
  async attempt(
    call: (entry: Entry) => Promise<Position | Conflict>,
    length?: number,
  ): Promise<Position | Conflict> {
    const n = this.outcomes.push('unknown') - 1
    const floor = this.ackedTail
    const result = await call(entryOf(n, length)).catch((error: unknown) => {
      if (error instanceof LogletError) this.outcomes[n] = error.outcome
      throw error
    })
    this.outcomes[n] = typeof result === 'number' ? result : 'refused'
    if (typeof result !== 'number') return result
    assert.ok(result >= floor, `got position ${result}, but ${floor - 1} was acked before the call`)
    this.ackedTail = Math.max(this.ackedTail, result + 1)
    return result
  }

  /**
   * Asserts that all handles read the same up to the last ack: each acked entry at its position, no entry twice, no
   * refused entry, and no gap but fillers.
   */
  async verify(handles: readonly Loglet[]): Promise<void> {
    const end = this.ackedTail
    const [content = [], ...others] = await Promise.all(handles.map(each => contentOf(each, end)))
    for (const other of others)
      assert.deepEqual(other, content, 'two handles read different entries')
    this.outcomes.forEach((outcome, n) => {
      const first = content.indexOf(n)
      assert.equal(content.lastIndexOf(n), first, `entry ${n} is stored twice`)
      if (outcome === 'refused') assert.equal(first, -1, `entry ${n} was refused, but is stored`)
      else if (outcome !== 'unknown')
        assert.equal(first, outcome, `entry ${n} is not at its acked position ${outcome}`)
    })
  }
}

/** Reads `[0, end)`, which must be acked. */
async function contentOf(handle: Loglet, end: number): Promise<Content> {
  const { tail } = await handle.checkTail()
  assert.ok(tail >= end, `tail ${tail} does not cover the ack of ${end - 1}`)
  return (await readAll(handle, 0, end)).flatMap((item): Content => {
    if (item.kind === 'gap') {
      assert.equal(item.gap, 'filler')
      return Array.from({ length: item.to - item.from }, () => 'filler')
    }
    const n = new DataView(item.bytes.buffer, item.bytes.byteOffset).getUint32(0)
    const isIntact = Buffer.compare(item.bytes, bytesOf(n, item.bytes.length)) === 0
    assert.ok(isIntact, `the entry at ${item.position} is corrupt`)
    return [n]
  })
}
