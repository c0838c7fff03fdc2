// A broker with the verifiable topic `audit`. Its hashing task runs only when the test calls it.

import { expect, onTestFinished } from 'vitest'
import { applications } from '../../../../../broker/applications/index.ts'
import { verifiable } from '../../../../../broker/applications/verifiable/index.ts'
import { auditTree } from '../../../../../broker/cli/proof/audit.ts'
import { RemoteTree, type SignedTree } from '../../../../../broker/cli/proof/remote-tree.ts'
import { latin1Of } from '../../../../../broker/core/batches/latin1.ts'
import { readStoredHeader } from '../../../../../broker/core/batches/stored-batch.ts'
import type { Task } from '../../../../../broker/core/host/background-tasks.ts'
import type { Application } from '../../../../../broker/gateway/application.ts'
import type { ServiceContext } from '../../../../../broker/service/context.ts'
import {
  type StartBrokerOptions,
  startBrokerWith,
} from '../../../../../broker/start/start-broker.ts'
import { openConnection } from '../../../../../client/connection/open-connection.ts'
import { connect } from '../../../../../client/index.ts'
import { BatchBuilder, batchHeaderBytes } from '../../../../../wire/batches/batch-builder.ts'
import { crc32 } from '../../../../../wire/bytes/crc32.ts'
import { viewOf } from '../../../../../wire/bytes/view.ts'
import { verifiableConfigKey } from '../../../../../wire/verifiable.ts'
import { temporaryDirectory } from '../../../test-directory.ts'
import { type ReferenceRecord, referenceEntry, referenceRoot } from './reference.ts'

export const config = { [verifiableConfigKey]: 'true' }
export const timestamp = 1_700_000_000_000

export const numbered = (from: number, to: number): ReferenceRecord[] =>
  Array.from({ length: to - from }, (_, i) => ({ timestamp, value: `record ${from + i}` }))

export type Ledger = Awaited<ReturnType<typeof startLedger>>

/** Starts a broker without creating the topic. It is closed after the test. */
export async function startLedger({
  token,
  ...options
}: StartBrokerOptions & { readonly token?: string } = {}) {
  let task: Task | undefined
  const manual: Application<ServiceContext> = {
    ...verifiable,
    start: context => {
      const service = verifiable.start(context)
      task = service.tasks?.[0]
      return { ...service, tasks: [] }
    },
  }
  const data = options.data ?? temporaryDirectory()
  const list = applications.map(each => (each === verifiable ? manual : each))
  const running = await startBrokerWith(list, { port: 0, loglet: 'file', ...options, data })
  const identity = token === undefined ? {} : { token }
  const [client, connection] = [
    await connect(running.url, identity),
    await openConnection(running.url, identity),
  ]
  const close = async (): Promise<void> => {
    await Promise.all([client.close(), connection.close()])
    await running.close()
  }
  onTestFinished(close)
  const hash = async (): Promise<void> => void (await task?.run(new AbortController().signal))
  const tree = (topic = 'audit', partition = 0): Promise<RemoteTree> =>
    RemoteTree.open(connection, { topic, partition })
  const signed = async (topic?: string, partition?: number): Promise<SignedTree> =>
    (await tree(topic, partition)).signed
  return {
    data,
    running,
    client,
    connection,
    admin: client.admin(),
    close,
    hash,
    tree,
    signed,
    problems: (): string => running.broker.health().problems.join('\n'),
    audit: async (last?: SignedTree, topic?: string) => auditTree(await tree(topic), last, true),
    async write(
      records: readonly ReferenceRecord[],
      topic = 'audit',
      partition = 0,
    ): Promise<void> {
      const producer = client.producer()
      for (const record of records) producer.enqueue(topic, record, { partition })
      await producer.flush()
      await producer.close()
    },
  }
}

/** A ledger whose topic has the first `count` {@link numbered} records, all hashed. */
export async function ledgerWith(
  count: number,
  options?: Parameters<typeof startLedger>[0],
): Promise<Ledger> {
  const ledger = await startLedger(options)
  await ledger.admin.createTopic('audit', { config })
  await ledger.write(numbered(0, count))
  await ledger.hash()
  return ledger
}

export function expectTree(
  signed: SignedTree,
  records: readonly (ReferenceRecord | undefined)[],
): void {
  const root = latin1Of(referenceRoot(records.map(referenceEntry)))
  expect(signed).toMatchObject({ size: records.length, root })
}

export const expectError = (promise: Promise<unknown>, code: string, text = ''): Promise<void> =>
  expect(promise).rejects.toMatchObject({ code, message: expect.stringContaining(text) })

/** A batch of one record with a valid header and CRC, but a malformed body. */
export function undecodableBatch(): Uint8Array {
  const builder = new BatchBuilder({ bytesMax: 1000, now: timestamp })
  builder.tryAppend({ value: 'value' })
  const batch = builder.build().fill(0xc1, batchHeaderBytes)
  viewOf(batch).setUint32(4, crc32(batch.subarray(8)))
  return batch
}

/** Appends an {@link undecodableBatch} to `audit[0]` without the checks of `produce`. */
export async function appendUndecodable({ running: { broker } }: Ledger): Promise<void> {
  const batch = undecodableBatch()
  const target = { topicId: broker.topicByName('audit')?.id as number, partition: 0 }
  const command = { type: 'produce', ...target, batch, header: readStoredHeader(batch) } as const
  expect(await broker.propose(command)).toMatchObject({ ok: true })
}
