// Runs cases of the table. Each has a topic of its own; the cases of one step share a broker and one run of the step.
//
//   SDK   consumed old before             after │ newer tail │      │                end     (in each partition)
//   case                      replaced …        │            │ step │ replaced …             (in the last partition)
//                      ▲                        ▲
//                      readers start here       the position for asOf
//
// `before` supersedes `old`, and `newer` supersedes `replaced`: compaction has work on both sides of the position.

import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { forEachConcurrent } from '../../../wire/async/map-concurrent.ts'
import { LogloomError } from '../../../wire/index.ts'
import { tableLimits } from '../../../wire/tables.ts'
import { until } from '../../support/until.ts'
import { largestValue } from './largest-value.ts'
import { Model } from './model.ts'
import { Outcome } from './outcome.ts'
import type { Read } from './readers/reader.ts'
import { record, searchedTime, type TestRecord } from './records.ts'
import type { Case } from './table.ts'
import { TestBroker } from './test-broker.ts'
import { topicKinds } from './topics.ts'
import { sdkWriter, type Writer } from './writers.ts'

const setupMs = 600_000
const concurrency = 4

/** Registers a test for each case. */
export function describeCases(cases: readonly Case[]): void {
  for (const step of new Set(cases.map(([, , step]) => step)))
    describe(`after ${step.name}`, () => {
      const runs = cases.flatMap((rows, i) => (rows[2] === step ? [new Run(rows, `case${i}`)] : []))
      let broker: TestBroker
      // A case whose writes fail does not fail the others.
      const failures = new Map<Run, unknown>()
      const intact = (): Run[] => runs.filter(run => !failures.has(run))
      const setUp = (work: (run: Run) => Promise<void>): Promise<void> =>
        forEachConcurrent(intact(), concurrency, run =>
          work(run).catch((error: unknown) => void failures.set(run, error)),
        )

      beforeAll(async () => {
        vi.spyOn(process, 'emitWarning').mockImplementation(warning => {
          for (const run of runs) run.warned(String(warning))
        })
        broker = await TestBroker.start()
        await setUp(run => run.beforeStep(broker))
        await step.run(
          broker,
          intact().map(({ model }) => model),
        )
        await setUp(run => run.afterStep(broker))
      }, setupMs)
      afterAll(async () => {
        await Promise.all(runs.map(run => run.stop()))
        await broker.close()
        vi.restoreAllMocks()
      })

      for (const run of runs)
        it.concurrent(run.name, async () => {
          if (failures.has(run)) throw failures.get(run)
          await run.check(broker)
        })
    })
}

class Run {
  readonly model: Model
  private readonly rows: Case
  private readonly seen = new Outcome()
  private readonly stopping = new AbortController()
  private position = 0
  private reading: Promise<void> | undefined
  private isOver = false

  constructor(rows: Case, topic: string) {
    this.rows = rows
    this.model = new Model(topic, rows[4])
  }

  get name(): string {
    const [writer, reader, , kind, topic] = this.rows
    return `${writer.name} → ${topic.name} → ${reader.name}: ${kind.name}`
  }

  async beforeStep(broker: TestBroker): Promise<void> {
    const [, reader, step] = this.rows
    const early = { timestamp: searchedTime - 2 }
    await this.model.kind.create(broker.client, this.model.topic)
    const first = [
      record('consumed', early),
      record('a', { ...early, value: null }),
      record('a', early),
    ]
    await this.write(broker, sdkWriter, 0, [first])
    await reader.prepare?.(this.read(broker))
    await this.writeCase(broker)
    await this.write(broker, sdkWriter, 0, [[record('after')]])
    await this.markPosition(broker)
    await this.write(broker, sdkWriter, 0, [[record('replaced')], [record('tail')]])
    if (!step.isLive || reader.follows !== 'partitions') return
    void this.startReading(broker)
    await until(() => this.isOver || this.seen.records.length > 0)
  }

  async afterStep(broker: TestBroker): Promise<void> {
    const [, , step] = this.rows
    await this.writeCase(broker)
    for (let partition = 0; partition < this.model.partitionCount; partition++)
      await this.write(broker, sdkWriter, partition, [[record('end')]])
    if (step.startsNewLog) await this.markPosition(broker)
  }

  /** Reads, and compares the outcome with the model. */
  async check(broker: TestBroker): Promise<void> {
    const [, reader] = this.rows
    const reading = this.startReading(broker)
    if (reader.follows !== undefined) await this.follow(broker)
    await reading
    const actual = this.seen.printed()
    const { gaps, warnings, ...expected } = this.model.expected(reader).printed()
    // In the present, compacted offsets within a batch need not be reported: a newer record of their key follows.
    const isRequired = (gap: string): boolean =>
      reader.view === 'as of the position' ||
      !gap.endsWith('compacted') ||
      actual.gaps.includes(gap)
    expect(actual).toEqual({
      ...expected,
      gaps: gaps.filter(isRequired),
      warnings: warnings.map(warning => expect.stringContaining(warning)),
    })
  }

  /** Collects the SDK's warnings about this case's topic. */
  warned(warning: string): void {
    // This advice depends on the bytes that a read has scanned, not on its result.
    if (warning.includes('to index its keys')) return
    // Some readers make their handlers fail on purpose. client/failures.long.test.ts checks those warnings.
    if (/^group .* failed on attempt /.test(warning)) return
    if (new RegExp(`\\b${this.model.topic}\\b`).test(warning)) this.seen.warnings.push(warning)
  }

  async stop(): Promise<void> {
    this.stopping.abort()
    await this.reading
  }

  /**
   * Lets the reader reach the open transaction, if any, then aborts it and lets the reader reach the end. This detects
   * wrongly delivered records without sleeping.
   */
  private async follow(broker: TestBroker): Promise<void> {
    const { model, seen } = this
    const stable = model.expected(this.rows[1]).records.length
    const ends = (): number =>
      seen.records.filter(({ key }) => Buffer.from(key ?? []).toString() === 'end').length
    await until(
      () => this.isOver || seen.records.length >= stable || ends() === model.partitionCount,
    )
    const admin = broker.client.admin()
    for (const { places, transaction } of (await admin.listTransactions({ limit: 1000 }))
      .transactions)
      if (places.some(({ topic }) => topic === model.topic))
        await admin.abortTransaction(transaction)
    model.abortOpen()
    await until(() => this.isOver || ends() === model.partitionCount)
    this.stopping.abort()
  }

  /** Never rejects: an error is part of the outcome. */
  private startReading(broker: TestBroker): Promise<void> {
    this.reading ??= this.rows[1]
      .read(this.read(broker))
      .catch((error: unknown) => {
        this.seen.error = error instanceof LogloomError ? error.code : String(error)
      })
      .finally(() => {
        this.isOver = true
      })
    return this.reading
  }

  private read(broker: TestBroker): Read {
    const { partitionCount: partitions, resumeAt: from, topic } = this.model
    const { position, seen, stopping } = this
    return { broker, topic, from, partitions, position, seen, signal: stopping.signal }
  }

  private async markPosition(broker: TestBroker): Promise<void> {
    this.position = await broker.client.snapshot()
    this.model.markPosition()
  }

  private async writeCase(broker: TestBroker): Promise<void> {
    const [writer, , , kind] = this.rows
    const replaced = record('replaced', { timestamp: searchedTime - 1 })
    const isTable = this.model.kind === topicKinds.table
    const largest = async (): Promise<number> =>
      isTable ? tableLimits.rowValueBytesMax : largestValue(writer)
    const records = [replaced, ...(await kind.records(largest))]
    const batches = kind.isAlone ? records.map(each => [each]) : [records]
    await this.write(broker, writer, this.model.partitionCount - 1, batches)
  }

  private async write(
    broker: TestBroker,
    writer: Writer,
    partition: number,
    batches: TestRecord[][],
  ): Promise<void> {
    await writer.write(broker, { topic: this.model.topic, partition, batches })
    const records = batches.flat().map(each => (writer.dropsKeys ? { ...each, key: null } : each))
    const hasBrokerTime = writer.writesRows ?? writer.dropsKeys
    const written = hasBrokerTime ? await this.withBrokerTime(broker, records) : records
    this.model.append(partition, written, writer.transaction)
  }

  /** Gives the records that were written last the timestamps that the broker has chosen. */
  private async withBrokerTime(
    { client }: TestBroker,
    records: readonly TestRecord[],
  ): Promise<TestRecord[]> {
    const timestamps: number[] = []
    const options = { from: { last: records.length }, until: 'end', as: 'bytes' } as const
    for await (const { timestamp } of client.read(this.model.topic, options))
      timestamps.push(timestamp)
    return records.map((each, i) => ({ ...each, timestamp: timestamps[i] as number }))
  }
}
