// A state machine whose log can lose its end, with one topic of two partitions.

import assert from 'node:assert/strict'
import { applyFlagLevels } from '../../../../../broker/core/state/apply-flags.ts'
import type { Command, Decision, ParsedEntry } from '../../../../../broker/core/state/commands.ts'
import { encodeEntry, parseEntry } from '../../../../../broker/core/state/entry/entry.ts'
import type { Recovery } from '../../../../../broker/core/state/history/commands.ts'
import { StateMachine } from '../../../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../../../broker/core/state/store/memory-store.ts'

export const topicId = 1

export class LossyLog {
  private store = new MemoryStore()
  machine = new StateMachine(this.store)
  /** The position after the topic's creation. */
  readonly start: number
  private readonly entries: (ParsedEntry | 'lost')[] = []
  private session = -1
  private sequence = 0
  private timelines = 0

  constructor() {
    this.open()
    this.propose({ type: 'createTopic', topic: 't', partitions: 2, config: {}, ifNotExists: false })
    this.start = this.machine.applied
  }

  propose(command: Command): Decision {
    return this.append(this.session, this.sequence++, [command]) as Decision
  }

  /** Continues from the entries before `position`. */
  recover(cause: 'loss' | 'copy', position: number): void {
    this.entries.length = position
    if (cause === 'loss') this.entries.push('lost')
    this.replay()
    this.open({ cause, position: this.machine.applied })
  }

  /** Stores the state, and loads it again. */
  async restart(): Promise<void> {
    await this.store.commit(this.machine.takeChanges().ops)
    this.machine = new StateMachine(this.store)
    this.open()
  }

  checkReplay(): void {
    const digest = this.machine.digest()
    this.replay()
    assert.equal(this.machine.digest(), digest)
  }

  private replay(): void {
    this.store = new MemoryStore()
    this.machine = new StateMachine(this.store)
    for (const [lsn, entry] of this.entries.entries()) {
      if (entry === 'lost') this.machine.lose(lsn, lsn + 1, true)
      else this.machine.apply(lsn, entry)
    }
  }

  private open(recovery?: Recovery): void {
    const seed = ++this.timelines * 1_000_003
    this.session = this.machine.applied
    this.sequence = 0
    this.append(-1, 0, [
      { type: 'open', node: 'n', incarnation: String(seed) },
      { type: 'finalizeLevel', level: applyFlagLevels.forgetsFormerProducer },
      {
        type: 'beginTimeline',
        seed,
        nextTopicId: topicId,
        offsetJump: 1000,
        copies: [],
        ...(recovery && { recovery }),
      },
    ])
  }

  private append(
    session: number,
    sequence: number,
    commands: readonly Command[],
  ): Decision | undefined {
    const { buffers } = encodeEntry({ session, sequence, stamp: 0 }, commands)
    const entry = parseEntry(new Uint8Array(Buffer.concat(buffers)))
    return this.machine.apply(this.entries.push(entry) - 1, entry).applied[0]?.decisions[0]
  }
}
