// A state machine with leases and tables. Each call encodes one log entry, parses it and applies it.

import type { LeaseCommand } from '../../../../broker/applications/leases/state/lease-machine.ts'
import { leaseState } from '../../../../broker/applications/leases/state/lease-machine.ts'
import {
  type TableMachine,
  tableState,
} from '../../../../broker/applications/tables/state/table-machine.ts'
import { tableConfig } from '../../../../broker/applications/tables/state/topic-rules.ts'
import {
  commandOf,
  conditionsOf,
  type StateApplication,
} from '../../../../broker/core/state/application.ts'
import { applyFlagLevels } from '../../../../broker/core/state/apply-flags.ts'
import { restoreCheckpoint } from '../../../../broker/core/state/checkpoint.ts'
import type { Command, Decision, PartitionBatch } from '../../../../broker/core/state/commands.ts'
import { encodeEntry, parseEntry } from '../../../../broker/core/state/entry/entry.ts'
import type { ProducerIdentity } from '../../../../broker/core/state/producers/producer-identity.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { CachePool } from '../../../../loglets/cache/cache-pool.ts'
import { readBatchHeader } from '../../../../wire/batches/batch.ts'
import { BatchBuilder } from '../../../../wire/batches/batch-builder.ts'
import { expiresHeader, leaseHeader } from '../../../../wire/tables.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'
import { writeFullCheckpoint } from '../../../support/broker/core/old-formats.ts'

export interface TestWrite {
  readonly key: Uint8Array
  readonly value: Uint8Array | null
  readonly expiresAt?: number | undefined
  readonly lease?: string | undefined
}

export class TableWorld {
  readonly caches = new CachePool()
  store = new MemoryStore()
  machine: StateMachine
  /** The broker's clock, ms. */
  stamp = 1000
  private sequence = 0
  private readonly applications: readonly StateApplication[]

  constructor(
    applications: readonly StateApplication[] = [leaseState, tableState],
    level = applyFlagLevels.runsTopicHooks,
  ) {
    this.applications = applications
    this.machine = new StateMachine(this.store, applications, this.caches)
    this.apply(-1, 0, { type: 'open', node: 'n', incarnation: 'i' })
    this.run({ type: 'finalizeLevel', level })
  }

  get tables(): TableMachine {
    return this.machine.applications.machineOf(tableState)
  }

  run(command: Command): Decision {
    return this.apply(0, this.sequence++, this.machine.applications.markInline(command)) as Decision
  }

  /** @returns the topic id */
  create(topic: string): number {
    this.run({ type: 'createTopic', topic, partitions: 1, config: tableConfig, ifNotExists: false })
    return this.machine.topics.byName.get(topic)?.id as number
  }

  lease(command: LeaseCommand): void {
    this.run(commandOf(leaseState, command))
  }

  commit(
    batches: readonly PartitionBatch[],
    conditions?: object,
    producer?: ProducerIdentity,
  ): Decision {
    return this.run({
      type: 'publish',
      batches,
      expect: [],
      ...(conditions && { conditions: conditionsOf(tableState, conditions) }),
      ...(producer && { producer }),
    })
  }

  async persist(): Promise<void> {
    const changes = this.machine.takeChanges()
    await this.store.commit(changes.ops)
    changes.done()
  }

  async restart({ fromCheckpoint = false } = {}): Promise<void> {
    await this.persist()
    if (fromCheckpoint) {
      const disk = new SimDisk()
      await writeFullCheckpoint(disk, 'c', this.store, this.machine.applied)
      this.store = new MemoryStore()
      await restoreCheckpoint(disk, 'c', this.store)
    }
    this.machine = new StateMachine(this.store, this.applications, this.caches)
  }

  /** Overwrites the entry afterwards, as a socket does with its buffer. */
  private apply(session: number, sequence: number, command: Command): Decision | undefined {
    const bytes = Buffer.concat(
      encodeEntry({ session, sequence, stamp: this.stamp }, [command]).buffers,
    )
    const { applied } = this.machine.apply(this.machine.applied, parseEntry(bytes))
    bytes.fill(0xee)
    return applied[0]?.decisions[0]
  }
}

/** Checks no limits, unlike the service. */
export function batchOf(topicId: number, ...writes: readonly TestWrite[]): PartitionBatch {
  const builder = new BatchBuilder({ bytesMax: 1 << 23, now: 1 })
  for (const { key, value, expiresAt, lease } of writes) {
    const headers = {
      ...(expiresAt !== undefined && { [expiresHeader]: String(expiresAt) }),
      ...(lease !== undefined && { [leaseHeader]: lease }),
    }
    builder.tryAppend({ key, value, headers })
  }
  const batch = builder.build()
  return { topicId, partition: 0, batch, header: readBatchHeader(batch) }
}
