// Gives table batches in both stored formats, conditions and lease commands straight to the state machine, without the
// service's validation. An input is a seed, which selects the commands around it, and a batch or msgpack conditions.
//
// Invariants: apply never throws; a rejected command changes no row and no offset; the rows equal the fold of the
// accepted records, also after a reload; the overdue rows are those whose expiry has passed or whose lease has ended;
// and LMDB accepts every stored key.

import { isDeepStrictEqual } from 'node:util'
import { applications } from '../../../../broker/applications/index.ts'
import {
  type LeaseCommand,
  leaseState,
} from '../../../../broker/applications/leases/state/lease-machine.ts'
import { type Row, tableState } from '../../../../broker/applications/tables/state/table-machine.ts'
import { tableConfig } from '../../../../broker/applications/tables/state/topic-rules.ts'
import { kafkaBatch } from '../../../../broker/core/batches/convert.ts'
import { RecordWriter } from '../../../../broker/core/batches/record-writer.ts'
import {
  decodeStoredSync,
  readStoredHeader,
  wrapInPlace,
} from '../../../../broker/core/batches/stored-batch.ts'
import { principalLengthMax } from '../../../../broker/core/security/principal-name.ts'
import { commandOf } from '../../../../broker/core/state/application.ts'
import type { Command, Decision, PartitionBatch } from '../../../../broker/core/state/commands.ts'
import { encodeEntryWithHead, parseEntry } from '../../../../broker/core/state/entry/entry.ts'
import { featureLevel } from '../../../../broker/core/state/feature-level.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { decodeBatchSync, encodeBatch } from '../../../../wire/batches/batch.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { packFrame, unpackFrame } from '../../../../wire/frames/frame.ts'
import { isKafkaBatch, wrapperBytes } from '../../../../wire/kafka/kafka-batch.ts'
import { expiresHeader, leaseHeader, tableLimits } from '../../../../wire/tables.ts'
import { FuzzRandom } from '../../../support/fuzz/random.ts'
import { must, type Target } from '../target.ts'
import { generateBatch, reseal } from './batches.ts'

const seedBytes = 4
const now = 1_700_000_000_000
const lmdbKeyBytesMax = 1978
const states = applications.flatMap(({ state }) => state ?? [])
const leases = ['a', 'ab', 'x'.repeat(64)]
const longKey = (extra: number): string => 'k'.repeat(tableLimits.rowKeyBytesMax + extra)
const keys = ['a', 'a\0', 'b', 'ü', '\u{10ffff}', longKey(0)]
const badKeys = [null, '', longKey(1), longKey(1000)]
const headers: readonly (readonly [string, string])[] = [
  ...[0, now, now + 1, 10 ** 15 - 1].map(time => [expiresHeader, String(time)] as const),
  ...leases.map(id => [leaseHeader, id] as const),
]
const badHeaders = ['', '-1', '1e3', '9'.repeat(16), 'ü', 'x'.repeat(2000)]
const [plainId, tableId, restoredId] = [1, 2, 3]

export const tableCommands: Target = {
  name: 'table-commands',
  bytesMax: 16_384,
  seeds: () => {
    const random = new FuzzRandom(1)
    return Array.from({ length: 50 }, () => generate(random))
  },
  generate,
  reseal: (input, random) => {
    const payload = input.subarray(seedBytes)
    if (payload[0] !== 0xb1) return
    if (payload.length > wrapperBytes && isKafkaBatch(payload))
      wrapInPlace(payload, wrapperBytes, payload.length - wrapperBytes)
    else reseal(payload, random)
  },
  run: async input => {
    if (input.length < seedBytes) return false
    const random = new FuzzRandom(Buffer.from(input).readUInt32BE(0))
    const command = commandWith(input.slice(seedBytes), random)
    if (command === undefined) return false
    const fixture = new Fixture()
    for (let i = random.below(5); i > 0; i--) fixture.apply(validCommand(random))
    if (random.oneIn(2)) await fixture.reload()
    const { ok } = fixture.apply(command)
    for (let i = random.below(3); i > 0; i--) fixture.apply(validCommand(random))
    await fixture.reload()
    return ok
  },
}

class Fixture {
  private readonly store = new MemoryStore()
  private machine = new StateMachine(this.store, states)
  private readonly folds = new Map([tableId, restoredId].map(id => [id, new Map<string, Row>()]))
  private sequence = 0

  constructor() {
    const open = { type: 'open', node: 'n', incarnation: 'i' } as const
    this.append(-1, [open, { type: 'finalizeLevel', level: featureLevel }])
    const ranges = Buffer.alloc(16)
    ranges.writeBigUInt64BE(2n ** 40n, 8)
    const create = { type: 'createTopic', partitions: 1, ifNotExists: false } as const
    const restore = { type: 'restoreTopic', restore: 'r', index: 0, createdAt: 0, ranges } as const
    const decisions = this.append(0, [
      { ...create, topic: 'plain', config: {} },
      { ...create, topic: 'table', config: tableConfig },
      { ...restore, topic: 'restored', config: tableConfig, epochs: [[1, []]] },
      ...leases.slice(1).map(id => commandOf(leaseState, grantOf(id))),
    ])
    must(decisions.length > 0 && decisions.every(({ ok }) => ok), 'the setup failed')
  }

  apply(command: Command): Decision {
    const ends = (): unknown =>
      [...this.machine.topics.byId.values()].map(topic => topic.partitions[0]?.next)
    const before = ends()
    const decision = this.append(0, [this.machine.applications.markInline(command)])[0] as Decision
    if (!decision.ok) must(isDeepStrictEqual(ends(), before), 'a rejected command appended records')
    else if (command.type === 'restoreBatches')
      for (const { offset, batch } of command.items) this.fold(restoredId, offset, batch)
    else if (command.type === 'produce' || command.type === 'publish')
      (command.type === 'produce' ? [command] : command.batches).forEach(({ topicId, batch }, i) =>
        this.fold(topicId, decision.offsets?.[i]?.offset as number, batch),
      )
    this.compare()
    return decision
  }

  async reload(): Promise<void> {
    const { ops } = this.machine.takeChanges()
    must(
      ops.every(op => !('key' in op) || op.key.length <= lmdbKeyBytesMax),
      'a key is too long',
    )
    await this.store.commit(ops)
    this.machine = new StateMachine(this.store, states)
    this.compare()
  }

  /** Applies the commands from the entry's head alone, as another broker would. */
  private append(session: number, commands: readonly Command[]): readonly Decision[] {
    const header = { session, sequence: session < 0 ? 0 : this.sequence++, stamp: now }
    const { head } = parseEntry(Buffer.concat(encodeEntryWithHead(header, commands).buffers))
    const { applied } = this.machine.apply(this.machine.applied, parseEntry(Buffer.concat(head)))
    return applied[0]?.decisions ?? []
  }

  private fold(topicId: number, base: number, batch: Uint8Array): void {
    const rows = this.folds.get(topicId)
    if (rows === undefined) return
    for (const record of decodeStoredSync(batch)) {
      const { key, value, offsetDelta } = record
      must(key !== null && key.length > 0, 'a record without a key was accepted')
      const texts = new Map(
        record.headers.map(([name, text]) => [name, Buffer.from(text).toString()]),
      )
      const [expires, lease] = [texts.get(expiresHeader), texts.get(leaseHeader)]
      if (value === null) rows.delete(hex(key))
      else
        rows.set(hex(key), {
          key,
          value,
          revision: base + offsetDelta,
          ...(expires === undefined ? {} : { expiresAt: Number(expires) }),
          ...(lease === undefined ? {} : { lease }),
        })
    }
  }

  private compare(): void {
    const tables = this.machine.applications.machineOf(tableState)
    const live = this.machine.applications.machineOf(leaseState)
    for (const [topicId, fold] of this.folds) {
      const expected = [...fold.keys()].sort().map(key => fold.get(key) as Row)
      const { rows } = tables.range(topicId, { from: new Uint8Array(0) }, { limit: 1000 })
      must(isDeepStrictEqual(rows.map(show), expected.map(show)), 'the rows differ from the fold')
      must(tables.stats(topicId).rows === rows.length, 'the row count is wrong')
      const overdue = expected.filter(
        ({ expiresAt = Infinity, lease }) => expiresAt <= now || (lease && !live.isLive(lease)),
      )
      const listed = tables.overdue(topicId, now, 1000).map(({ key }) => hex(key))
      must(listed.sort().join() === overdue.map(({ key }) => hex(key)).join(), 'wrong overdue rows')
    }
  }
}

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')
const show = (row: Row): unknown => [
  hex(row.key),
  hex(row.value),
  row.revision,
  row.expiresAt,
  row.lease,
]

/** Undefined if no entry can hold the payload: the proposer reads a batch's header, and encodes conditions itself. */
function commandWith(payload: Uint8Array, random: FuzzRandom): Command | undefined {
  const others = [plainId, tableId].map(id => partitionBatch(id, batchFrom(random, false)))
  try {
    if (payload[0] !== 0xb1) {
      const conditions = {
        application: tableState.prefix,
        payload: packFrame(unpackFrame(payload)),
      }
      return { type: 'publish', batches: others, expect: [], conditions }
    }
    const own = partitionBatch(tableId, payload)
    if (random.oneIn(2)) return { type: 'publish', batches: [...others, own], expect: [] }
    if (random.oneIn(2)) return { type: 'produce', ...own }
    const item = {
      offset: 7,
      next: 7 + own.header.span,
      timestamp: now,
      batch: payload,
      header: own.header,
    }
    return { type: 'restoreBatches', topicId: restoredId, partition: 0, after: 0, items: [item] }
  } catch (error) {
    if (error instanceof LogloomError) return undefined
    throw error
  }
}

function validCommand(random: FuzzRandom): Command {
  if (random.oneIn(2))
    return { type: 'produce', ...partitionBatch(tableId, batchFrom(random, false)) }
  const id = random.pick([...leases, 'new'])
  const holder = (): string | null => random.pick([null, 'User:a', '€'.repeat(principalLengthMax)])
  // Brokers choose random ids, so no record names a lease before it is granted.
  const grant = { ...grantOf('new'), ttlMs: random.u32(), owner: holder() }
  return commandOf(
    leaseState,
    random.pick<LeaseCommand>([
      grant,
      { type: 'renewLeases', ids: [id, id, '', 'ü'.repeat(64)] },
      { type: 'endLease', id },
      {
        type: 'expireLeases',
        leases: [
          [id, random.below(2)],
          [id, 0],
        ],
      },
    ]),
  )
}

function grantOf(id: string): LeaseCommand & { readonly type: 'grantLease' } {
  return { type: 'grantLease', id, ttlMs: 2000, owner: null, token: null }
}

function partitionBatch(topicId: number, batch: Uint8Array): PartitionBatch {
  return { topicId, partition: 0, batch, header: readStoredHeader(batch) }
}

function generate(random: FuzzRandom): Uint8Array {
  const seed = Buffer.alloc(seedBytes)
  seed.writeUInt32BE(random.u32())
  if (random.oneIn(3)) return Buffer.concat([seed, conditionsFrom(random)])
  return Buffer.concat([seed, random.oneIn(8) ? generateBatch(random) : batchFrom(random, true)])
}

function batchFrom(random: FuzzRandom, mayBeInvalid: boolean): Uint8Array {
  const isBad = (): boolean => mayBeInvalid && random.oneIn(12)
  const records = Array.from({ length: 1 + random.size(5) }, () => ({
    key: isBad() ? random.pick(badKeys) : random.pick(keys),
    value: random.oneIn(4) ? null : new Uint8Array(random.pick([0, 1, 1, 1, 1024, 1025])).fill(7),
    headers: [
      ...(random.oneIn(2) ? [random.pick(headers)] : []),
      ...(isBad() ? [random.pick(headers)] : []),
      ...(isBad() ? [[random.pick(headers)[0], random.pick(badHeaders)] as const] : []),
    ],
  }))
  const native = encodeBatch(records, { now })
  if (random.oneIn(2)) return native
  const writer = new RecordWriter()
  for (const record of decodeBatchSync(native)) writer.add(record, 0)
  const { length: count } = records
  const attributes = isBad() ? random.below(64) : 0
  const fields = { attributes, span: count, count, baseTimestamp: now, maxTimestamp: now }
  const batch = kafkaBatch(writer.done(), fields)
  return wrapInPlace(Buffer.concat([Buffer.alloc(wrapperBytes), batch]), wrapperBytes, batch.length)
}

function conditionsFrom(random: FuzzRandom): Uint8Array {
  const odd = (value: unknown): unknown =>
    random.oneIn(20) ? random.pick([null, -1, 0.5, 2 ** 53, 'x'.repeat(2000), [], {}, true]) : value
  const key = (): unknown => odd(Buffer.from(random.pick(random.oneIn(6) ? badKeys : keys) ?? ''))
  const revision = (): unknown => odd(random.pick([null, null, 0, 1]))
  const list = (item: () => unknown): unknown =>
    odd(Array.from({ length: random.below(3) }, () => odd(item())))
  const check = (): unknown =>
    random.oneIn(2)
      ? { key: key(), revision: revision() }
      : {
          from: key(),
          ...(random.oneIn(2) && { to: key() }),
          count: odd(random.size(2000)),
          newest: revision(),
        }
  return packFrame({
    tables: list(() => ({ topicId: odd(random.below(5)), checks: list(check) })),
    leases: random.oneIn(2) ? [] : list(() => random.pick(leases)),
    ignoresExpiry: odd(random.oneIn(4)),
  })
}
