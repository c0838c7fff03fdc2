// The records of the key index scenario, and the measurement of its reads.

import { anonymousBytesOf, trackUsage } from '../process-usage.ts'

export const topic = 'notes'
export const value = 'x'.repeat(190)
export const last = 20

export interface Params {
  readonly users: number
  readonly records: number
  /** The size of the large topic, as a multiple of `records`. */
  readonly factor: number
  readonly reads: number
  readonly rounds: number
  readonly nats: boolean
}

export interface ReadCost {
  readonly cpuMs: number
  readonly readBytes: number
}

export interface ReadRow {
  readonly name: string
  readonly records: number
  /** The first read after the restart, and the mean of the later ones. */
  readonly first: ReadCost
  readonly later: ReadCost
  readonly memoryBytes: number
  readonly indexBytes?: number
}

/** Users take turns, so the records of one user are as far apart as they can be. */
export const keyOf = (index: number, { users }: Params): string => `u${index % users}`

/** Each read is for another user. `read` returns the number of records that it got. */
export async function measureReads(
  pid: number,
  { reads, users }: Params,
  read: (user: number) => Promise<number>,
): Promise<Pick<ReadRow, 'first' | 'later' | 'memoryBytes'>> {
  let done = 0
  const measure = async (count: number): Promise<ReadCost> => {
    const usage = trackUsage(pid)
    for (let i = 0; i < count; i++) {
      const found = await read((7919 * ++done) % users)
      if (found !== last) throw new Error(`a read returned ${found} records instead of ${last}`)
    }
    const { cpuMs, readBytes } = usage()
    return { cpuMs: cpuMs / count, readBytes: readBytes / count }
  }
  return {
    first: await measure(1),
    later: await measure(reads),
    memoryBytes: anonymousBytesOf(pid),
  }
}
