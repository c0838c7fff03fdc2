// Transactions whose invariants hold only under serializability:
//
// - Transfers between the accounts of two tables keep the total, and each is in the ledger topic exactly once. A
//   transfer between the tables is also booked on each table's clearing row, so a watcher of one table sees a constant
//   sum.
// - Of two doctors, each a row, at least one is on call (write skew on point reads).
// - A key range has one or two rows. A third is a phantom; none is write skew on a range read.
//
// An attempt that is retried may see inconsistent rows, so only the attempt that committed is judged.

import { isDeepStrictEqual } from 'node:util'
import type { Client, Table, Transaction } from '../../../client/index.ts'
import type { Rng } from '../../simulation/world.ts'
import { outcomeOf, type Tally } from './table-workload.ts'

const banks = ['checking', 'savings'] as const
export const transactionTables = [...banks, 'roster'] as const
export const transactionKinds = ['transfer', 'audit', 'on-call', 'shift'] as const
const accounts = ['account/a', 'account/b', 'account/c'] as const
const openingBalance = 100
const bankTotal = accounts.length * openingBalance

type Account = readonly [bank: string, key: string]

interface Transfer {
  readonly id: number
  readonly from: Account
  readonly to: Account
  readonly amount: number
}

export class TableTransactions {
  private readonly tally: Tally
  private readonly rng: Rng
  private readonly transfers = new Map<number, ReturnType<typeof outcomeOf> | 'ok'>()
  /** What the watchers saw last, by table. */
  private readonly watched = new Map<string, Record<string, unknown>>()
  private serial = 0

  constructor(tally: Tally, rng: Rng) {
    this.tally = tally
    this.rng = rng
  }

  async setUp(client: Client): Promise<void> {
    for (const name of transactionTables) await client.admin().createTable(name)
    await client.admin().createTopic('ledger', { partitions: 1 })
    await client.transaction(tx => {
      for (const bank of banks)
        for (const key of accounts) tx.put(numbers(client, bank), key, openingBalance)
      for (const key of ['doctor/0', 'doctor/1', 'shift/first'])
        tx.put(numbers(client, 'roster'), key, 1)
    })
  }

  /** Runs one random transaction. */
  async step(client: Client): Promise<void> {
    const kind = this.rng.pick(transactionKinds)
    const id = this.serial++
    let outcome: ReturnType<typeof outcomeOf> | 'ok' = 'ok'
    try {
      if (kind === 'transfer') await this.transfer(client, id)
      else if (kind === 'audit') await this.audit(client)
      else if (kind === 'on-call') await this.changeOnCall(client)
      else await this.changeShifts(client, id)
    } catch (error) {
      outcome = outcomeOf(error)
    }
    if (kind === 'transfer') this.transfers.set(id, outcome)
    this.tally.count(outcome === 'ok' ? kind : `${outcome} transactions`)
  }

  /** Checks every state of the banks' tables that a watcher yields, until `signal` aborts. */
  async watch(client: Client, signal: AbortSignal): Promise<void> {
    const follow = async (bank: string): Promise<void> => {
      for await (const { rows } of numbers(client, bank).watch({ signal })) {
        const values = Object.fromEntries([...rows].map(([key, row]) => [key, row.value]))
        this.tally.check(sum(Object.values(values)) === bankTotal, 'wrong watched sum', values)
        this.tally.count('watched states')
        this.watched.set(bank, values)
      }
    }
    await Promise.all(banks.map(follow)).catch(error => {
      if (error !== signal.reason) throw error
    })
  }

  async haveWatchersCaughtUp(client: Client): Promise<boolean> {
    for (const bank of banks) {
      const rows = await collect(numbers(client, bank).list())
      if (!isDeepStrictEqual(this.watched.get(bank), rows)) return false
    }
    return true
  }

  /** Compares the ledger with the outcomes that the clients saw, and with the balances. */
  async checkLedger(client: Client): Promise<void> {
    const { tally } = this
    const ledger: Transfer[] = []
    const options = { as: 'json', from: 'beginning', until: 'end' } as const
    for await (const { value } of client.read<Transfer>('ledger', options))
      ledger.push(value as Transfer)
    for (const [id, outcome] of this.transfers) {
      const times = ledger.filter(transfer => transfer.id === id).length
      const allowed = { ok: [1], unknown: [0, 1], conflict: [0], refused: [0] }[outcome]
      tally.check(allowed.includes(times), 'wrong ledger', { id, outcome, times })
    }
    for (const bank of banks)
      for (const key of accounts) {
        const moved = (side: 'from' | 'to'): number =>
          sum(ledger.map(each => (isDeepStrictEqual(each[side], [bank, key]) ? each.amount : 0)))
        const expected = openingBalance + moved('to') - moved('from')
        const actual = (await numbers(client, bank).get(key))?.value
        tally.check(actual === expected, 'wrong balance', { bank, key, expected, actual })
      }
  }

  private async transfer(client: Client, id: number): Promise<void> {
    const { rng } = this
    const from: Account = [rng.pick(banks), rng.pick(accounts)]
    const to: Account = [rng.pick(banks), rng.pick(accounts)]
    const amount = 1 + rng.int(20)
    await client.transaction(async tx => {
      const add = async ([bank, key]: Account, change: number): Promise<void> => {
        const table = numbers(client, bank)
        tx.put(table, key, ((await tx.get(table, key))?.value ?? 0) + change)
      }
      await add(from, -amount)
      await add(to, amount)
      if (from[0] !== to[0]) {
        await add([from[0], 'clearing'], amount)
        await add([to[0], 'clearing'], -amount)
      }
      tx.send('ledger', { value: JSON.stringify({ id, from, to, amount } satisfies Transfer) })
    })
  }

  private async audit(client: Client): Promise<void> {
    const balances = await committed(client, async tx => {
      const values: number[] = []
      for (const bank of banks) {
        const rows = await collect(tx.list(numbers(client, bank), { prefix: 'account/' }))
        values.push(...Object.values(rows))
      }
      return values
    })
    this.tally.check(sum(balances) === banks.length * bankTotal, 'wrong sum', balances)
  }

  private async changeOnCall(client: Client): Promise<void> {
    const roster = numbers(client, 'roster')
    const keys = ['doctor/0', 'doctor/1']
    const seen = await committed(client, async tx => {
      const rows = await Promise.all(keys.map(key => tx.get(roster, key)))
      const offCall = keys.find((_, i) => rows[i]?.value === 0)
      tx.put(roster, offCall ?? this.rng.pick(keys), offCall === undefined ? 0 : 1)
      return rows.map(row => row?.value)
    })
    this.tally.check(seen.includes(1), 'write skew', seen)
  }

  private async changeShifts(client: Client, id: number): Promise<void> {
    const roster = numbers(client, 'roster')
    const seen = await committed(client, async tx => {
      const keys = Object.keys(await collect(tx.list(roster, { prefix: 'shift/' })))
      if (keys.length < 2) tx.put(roster, `shift/${id}`, 1)
      else tx.delete(roster, this.rng.pick(keys))
      return keys
    })
    this.tally.check(seen.length <= 2, 'phantom', seen)
    this.tally.check(seen.length >= 1, 'write skew in a range', seen)
  }
}

function numbers(client: Client, name: string): Table<number> {
  return client.table<number>(name, { as: 'json' })
}

/** The result of the attempt that committed. */
async function committed<T>(client: Client, work: (tx: Transaction) => Promise<T>): Promise<T> {
  let result: T | undefined
  await client.transaction(async tx => {
    result = await work(tx)
  })
  return result as T
}

async function collect(
  rows: AsyncIterable<{ readonly key: string; readonly value: number }>,
): Promise<Record<string, number>> {
  const values: Record<string, number> = {}
  for await (const { key, value } of rows) values[key] = value
  return values
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}
