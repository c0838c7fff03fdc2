// The client's part of a restart: it connects and appends a record, whose offset shows that nothing was lost.

import { strictEqual } from 'node:assert'
import { fill, textOf } from './data.ts'
import type { Operation, Task } from './operation.ts'

export interface TopicConnection {
  create(): Promise<unknown>
  /** @returns the record's offset */
  send(value: string): Promise<number>
  close(): Promise<void>
}

/** It disconnects in `beforeRound`, and stays connected after a call. */
export async function reconnectOperation(
  { stored, valueBytes }: Task,
  connect: () => Promise<TopicConnection>,
): Promise<Operation> {
  let connection = await connect()
  await connection.create()
  await fill(stored, i => connection.send(textOf(i, valueBytes)))
  let next = stored
  const append = async (): Promise<void> =>
    strictEqual(await connection.send(textOf(next, valueBytes)), next++)
  return {
    isSingleCall: true,
    beforeRound: () => connection.close(),
    call: async () => {
      connection = await connect()
      await append()
    },
    close: async () => {
      await append()
      await connection.close()
    },
  }
}
