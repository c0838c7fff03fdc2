// Measures the throughput of several loglets on one running cluster by switching its log between them.

import { connect } from '../../client/index.ts'
import { megabytesPerSecond, runLoad } from '../load/common-loads.ts'

const shape = { topic: 'bench', recordBytes: 1024, batchBytes: 65_536 } as const
const warmSeconds = 0.2

export interface Load {
  readonly url: string
  /** Batches of 64 KiB. */
  readonly inFlight: number
}

/** Switches the log to `spec`, unless that is its current one. */
export async function switchTo(url: string, spec: string): Promise<void> {
  const client = await connect(url)
  try {
    const admin = client.admin()
    const open = (await admin.describeLog()).segments.at(-1)?.spec
    if (open !== spec) await admin.switchLog(spec)
  } finally {
    await client.close()
  }
}

/** Switches the log, warms it up, and returns the MB/s through the broker at `url`. */
export async function throughputWith(
  load: Load & { readonly spec: string },
  seconds: number,
): Promise<number> {
  await switchTo(load.url, load.spec)
  await throughputOf(load, warmSeconds)
  return throughputOf(load, seconds)
}

async function throughputOf({ url, inFlight }: Load, seconds: number): Promise<number> {
  return megabytesPerSecond(await runLoad({ ...shape, url, inFlight, seconds }))
}
