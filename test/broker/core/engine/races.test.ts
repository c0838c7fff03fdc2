// Regression tests for races: an append with an unknown outcome that lands later, sequence holes of an old session,
// held-back batches below the trim point, and concurrent checkpoints.

import { describe, expect, it } from 'vitest'
import { Checkpointer } from '../../../../broker/core/engine/checkpoints/checkpointer.ts'
import { LogTrimmer } from '../../../../broker/core/engine/checkpoints/log-trimmer.ts'
import { Persister } from '../../../../broker/core/engine/persister.ts'
import { proposeOne } from '../../../../broker/core/engine/proposal.ts'
import { Proposer } from '../../../../broker/core/engine/proposer.ts'
import { LiveBatches } from '../../../../broker/core/engine/read/live-batches.ts'
import { ephemeralDisk } from '../../../../broker/core/host/ephemeral-disk.ts'
import { restoreCheckpoint } from '../../../../broker/core/state/checkpoint.ts'
import { TrackedStore } from '../../../../broker/core/state/checkpoints/tracked-store.ts'
import type { Command, ParsedEntry } from '../../../../broker/core/state/commands.ts'
import type { EncodedEntry } from '../../../../broker/core/state/entry/entry.ts'
import { encodeEntry } from '../../../../broker/core/state/entry/entry.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { LogletRefusedError, LogletUnavailableError } from '../../../../loglets/contract.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import { AppendError } from '../../../../loglets/virtual-log/append-error.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { encodeBatch, readBatchHeader } from '../../../../wire/batches/batch.ts'
import { holdingWrites } from '../../../simulation/held-writes.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'
import { writeFullCheckpoint } from '../../../support/broker/core/old-formats.ts'

const createTopic: Command = {
  type: 'createTopic',
  topic: 't',
  partitions: 1,
  config: {},
  ifNotExists: false,
}

function produce(value: string): Command {
  const batch = encodeBatch([{ value }], { now: 0 })
  return { type: 'produce', topicId: 1, partition: 0, batch, header: readBatchHeader(batch) }
}

/** A promise that the test resolves. */
function gate(): { readonly opened: Promise<void>; readonly open: () => void } {
  let open = (): void => {}
  const opened = new Promise<void>(resolve => {
    open = resolve
  })
  return { opened, open: () => open() }
}

const turn = (): Promise<void> => new Promise(resolve => setImmediate(resolve))

/** How the log handles an append: accepts it, refuses it, or reports an unknown outcome and accepts it on `release`. */
type Outcome = 'take' | 'refuse' | 'late'

/** A proposer on a scripted log, with a state machine that applies it. */
async function setUpProposer(clock: Clock = nodeClock) {
  const machine = new StateMachine(new MemoryStore())
  const plan: Outcome[] = []
  const late: (() => void)[] = []
  const fatal: Error[] = []
  const apply = (entry: ParsedEntry): void => {
    const result = machine.apply(machine.applied, entry)
    if (result.opened !== undefined) proposer.onOpened(result.opened)
    for (const applied of result.applied) proposer.onApplied(applied)
  }
  const sent: { readonly entry: ParsedEntry }[] = []
  const disk = {
    /** The outcome once the plan is exhausted. */
    otherwise: 'take' as Outcome,
    /** Counts of attempted and refused appends. */
    tried: 0,
    refused: 0,
    /** How long a refusal takes. */
    refusing: (): Promise<void> => nodeClock.sleep(10),
  }
  const log = {
    chain: { segments: [{ index: 0 }] },
    stripeCount: 1,
    append: async () => {
      const outcome = plan.shift() ?? disk.otherwise
      disk.tried++
      if (outcome === 'refuse') {
        disk.refused++
        await disk.refusing()
        throw new AppendError(0, new LogletRefusedError('no-space', 'full'))
      }
      if (outcome === 'late') {
        late.push(() => apply(sent.at(-1)?.entry as ParsedEntry))
        throw new AppendError(0, new LogletUnavailableError('timeout'))
      }
      return { lsn: machine.applied, segmentIndex: 0 }
    },
  } as unknown as VirtualLog
  const proposer: Proposer = new Proposer({
    log,
    clock,
    defer: fn => setImmediate(fn),
    node: 'n',
    incarnation: 'i',
    appliedBytes: () => 0,
    appendsInFlightMax: 8,
    entryBytesMax: 1 << 20,
    backlogBytesMax: 1 << 26,
    stamp: () => 0,
    onCommitted: (_: number, entry: EncodedEntry) => apply(entry.parsed),
    onFatal: error => fatal.push(error),
    onUnavailable: async () => {},
  })
  await proposer.open()
  await proposeOne(proposer, createTopic)
  const expireSession = (): void => {
    for (const session of machine.sessions.live.values()) machine.sessions.close(session)
    proposer.onSessionLost()
  }
  return { proposer, machine, plan, disk, late, sent, fatal, expireSession }
}

describe('a proposer', () => {
  it('does not reuse the sequence of an append that may still land', async () => {
    const { proposer, machine, plan, disk, late, sent, fatal } = await setUpProposer()
    // An unknown outcome, then refusals until there is space again.
    plan.push('late')
    disk.otherwise = 'refuse'
    const command = produce('A')
    const a = proposeOne(proposer, command)
    const session = proposer.sessionId as number
    sent.push({ entry: encodeEntry({ session, sequence: 1, stamp: 0 }, [command]).parsed })
    while (disk.refused < 2) await nodeClock.sleep(5)
    // New proposals are rejected immediately and leave no trace.
    await expect(proposeOne(proposer, produce('B'))).rejects.toMatchObject({ code: 'STORAGE_FULL' })
    for (const release of late) release()
    disk.otherwise = 'take'
    expect(await a).toMatchObject({ ok: true, offsets: [{ offset: 0 }] })
    // An earlier refusal may still be in flight, and would also reject a new proposal.
    const whenThereIsSpace = async (): Promise<unknown> => {
      for (;;)
        try {
          return await proposeOne(proposer, produce('C'))
        } catch (error) {
          expect(error).toMatchObject({ code: 'STORAGE_FULL' })
          await turn()
        }
    }
    expect(await whenThereIsSpace()).toMatchObject({ ok: true, offsets: [{ offset: 1 }] })
    expect(machine.topics.partition(1, 0)?.next).toBe(2)
    expect(fatal).toEqual([])
  })

  it('opens another session if one expires while it is being opened', async () => {
    const { proposer, expireSession } = await setUpProposer()
    expireSession()
    const opening = proposer.open()
    while (proposer.sessionId === undefined) await Promise.resolve()
    expireSession()
    await opening
    await turn()
    expect(proposer.sessionId).toBeDefined()
    expect(await proposeOne(proposer, produce('A'))).toMatchObject({ ok: true })
  })

  it('waits for space to replace a session that had no entries', async () => {
    const { proposer, plan, fatal, expireSession } = await setUpProposer()
    expireSession()
    await proposer.open()
    plan.push('refuse')
    expireSession()
    await proposer.open()
    expect(fatal).toEqual([])
  })

  it('does not send a rejected proposal again in its next session', async () => {
    const { proposer, machine, plan, disk, expireSession } = await setUpProposer()
    plan.push('late')
    disk.otherwise = 'refuse'
    const uncertain = proposeOne(proposer, produce('A'))
    await turn()
    await expect(proposeOne(proposer, produce('B'))).rejects.toMatchObject({ code: 'STORAGE_FULL' })
    disk.otherwise = 'take'
    expireSession()
    await uncertain
    await proposer.drain()
    expect(machine.topics.partition(1, 0)?.next).toBe(1)
  })

  it('does not fill sequence holes of an old session', async () => {
    const asleep = gate()
    const woken = gate()
    const clock: Clock = Object.create(nodeClock, {
      sleep: {
        value: () => {
          asleep.open()
          return woken.opened
        },
      },
    })
    const { proposer, machine, plan, disk } = await setUpProposer(clock)
    const refused = gate()
    disk.refusing = () => refused.opened
    plan.push('refuse')
    const before = disk.tried
    const a = proposeOne(proposer, produce('A'))
    while (disk.tried === before) await turn()
    const b = proposeOne(proposer, produce('B'))
    while (disk.tried === before + 1) await turn()
    refused.open()
    // A was refused, B is held back, and filling the hole is scheduled. Now another broker expires the session.
    await asleep.opened
    const session = machine.sessions.live.get(proposer.sessionId as number)
    if (session === undefined) throw new Error('no session')
    machine.sessions.close(session)
    proposer.onSessionLost()
    await proposer.open()
    woken.open()
    const first = await Promise.all([a, b])
    await turn()
    // A filler for the old session's hole would now collide with these proposals' sequence.
    const all = [
      ...first,
      ...(await Promise.all(['C', 'D', 'E'].map(v => proposeOne(proposer, produce(v))))),
    ]
    expect(all.map(decision => decision.ok)).toEqual([true, true, true, true, true])
    expect(machine.topics.partition(1, 0)?.next).toBe(5)
  })
})

/** A test-driven state machine and its persister. */
function setUpPersister() {
  const store = new MemoryStore()
  const machine = new StateMachine(store)
  const persister = new Persister({
    machine,
    store,
    clock: nodeClock,
    defer: setImmediate,
    pauseApply: () => () => {},
    intervalMs: 1000,
    onError: () => {},
    onFatal: error => {
      throw error
    },
  })
  const entries: ParsedEntry[] = []
  const put = (session: number, sequence: number, commands: readonly Command[]) => {
    const { parsed } = encodeEntry({ session, sequence, stamp: 0 }, commands)
    entries.push(parsed)
    return machine.apply(machine.applied, parsed)
  }
  put(-1, 0, [{ type: 'open', node: 'n', incarnation: 'i' }])
  put(0, 0, [createTopic])
  return { store, machine, persister, entries, put }
}

describe('a trim', () => {
  it('sees batches that were held back, however many precede them in their partition', async () => {
    const { machine, persister, put, store } = setUpPersister()
    const many = (): Command[] => Array.from({ length: 100 }, () => produce('x'))
    // Sequence 2 arrives first: position 2 is held back, and position 3 makes both take effect.
    put(0, 2, many())
    put(0, 1, many())
    const trimmed: number[] = []
    const log = {
      trimPoint: 0,
      prefixTrim: async (before: number) => trimmed.push(before),
      truncate: async () => {},
      volatileSegments: () => [],
      lostSegments: () => [],
      chain: { segments: [] },
    }
    let sequence = 3
    const trimmer = new LogTrimmer({
      log: log as unknown as VirtualLog,
      machine,
      clock: nodeClock,
      liveBatches: new LiveBatches(machine, nodeClock),
      checkpointer: new Checkpointer({
        persister,
        defer: setImmediate,
        disk: ephemeralDisk(),
        store: new TrackedStore(store, setImmediate),
        checkpointsDir: 'c',
      }),
      persister,
      uploader: { spec: undefined, cover: async () => {}, economicalTrim: dead => dead },
      propose: async command => put(0, sequence++, [command]).applied[0]?.decisions[0] as never,
      sync: async () => {},
    })
    await expect(trimmer.trim(3, false)).rejects.toMatchObject({ code: 'TRIM_BLOCKED' })
    expect(trimmed).toEqual([])
    // Even a forced trim keeps the held-back batch, whose offsets come after the deleted records.
    await trimmer.trim(3, true)
    const partition = machine.topics.partition(1, 0)
    if (partition === undefined) throw new Error('no partition')
    const live = [...machine.topics.entriesFrom(partition, partition.start)].map(({ lsn }) => lsn)
    expect(Math.min(...live)).toBeGreaterThanOrEqual(trimmed[0] as number)
  })
})

describe('two concurrent checkpoints', () => {
  it('each reflect a single position', async () => {
    const { store, machine, persister, entries, put } = setUpPersister()
    let sequence = 1
    const some = (count: number): void => {
      for (let i = 0; i < count; i++) put(0, sequence++, [produce('x')])
    }
    some(4000)
    const disk = new SimDisk()
    await disk.mkdir('c')
    const writing = gate()
    const held = gate()
    /** A disk that blocks writes until released. */
    const slow = holdingWrites(disk, () => {
      writing.open()
      return held.opened
    })
    const checkpoint = (): Promise<number> =>
      persister.whilePaused(async applied => {
        await writeFullCheckpoint(slow, 'c', store, applied)
        return applied
      })
    const first = checkpoint()
    await writing.opened
    some(300)
    const second = checkpoint()
    held.open()
    const at = await first
    expect(await second).toBe(at + 300)
    await disk.remove(`c/${String(await second).padStart(16, '0')}.ckpt`)
    const restored = new MemoryStore()
    expect(await restoreCheckpoint(disk, 'c', restored)).toBe(at)
    const rebuilt = new StateMachine(restored)
    for (let i = rebuilt.applied; i < entries.length; i++)
      rebuilt.apply(i, entries[i] as ParsedEntry)
    expect(rebuilt.digest()).toBe(machine.digest())
    expect(rebuilt.topics.partition(1, 0)?.next).toBe(4300)
  })
})
