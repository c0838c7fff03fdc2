// The loads of a key-value table, for any store.

import { strictEqual } from 'node:assert'
import { fill, keysOf, textOf } from './data.ts'
import type { Loads, Task } from './operation.ts'

export interface Store {
  put(key: string, value: string): Promise<unknown>
  get(key: string): Promise<string | null | undefined>
  scan(visit: (value: string) => void): Promise<void>
  /** The number of puts so far, if the store knows it. */
  readonly countPuts?: () => Promise<number>
}

export function tableLoads(open: (task: Task) => Promise<Store>): Loads {
  const openFilled = async (task: Task): Promise<Store> => {
    const [store, keyOf] = [await open(task), keysOf(task.stored)]
    await fill(task.stored, i => store.put(keyOf(i), textOf(i, task.valueBytes)))
    return store
  }
  return {
    put: async task => {
      const [store, keyOf] = [await open(task), keysOf(task.stored)]
      let last = 0
      return {
        call: serial => {
          last = serial
          return store.put(keyOf(serial), textOf(serial, task.valueBytes))
        },
        ...(store.countPuts && { countStored: store.countPuts }),
        close: async () => strictEqual(await store.get(keyOf(last)), textOf(last, task.valueBytes)),
      }
    },
    get: async task => {
      const { stored, valueBytes } = task
      const [store, keyOf] = [await openFilled(task), keysOf(stored)]
      return {
        call: async serial =>
          strictEqual(await store.get(keyOf(serial)), textOf(serial % stored, valueBytes)),
      }
    },
    scan: async task => {
      const store = await openFilled(task)
      const call = async (): Promise<void> => {
        let bytes = 0
        await store.scan(value => {
          bytes += value.length
        })
        strictEqual(bytes, task.stored * task.valueBytes)
      }
      return { call, perCall: task.stored }
    },
  }
}
