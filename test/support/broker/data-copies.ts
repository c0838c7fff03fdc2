// Brokers on data directories that a test takes through a power failure or an upgrade.

import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { onTestFinished } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import type { Release } from '../../compatibility/upgrade/release.ts'
import { temporaryDirectory } from '../test-directory.ts'

export type StoredBroker = RunningBroker & { readonly data: string }

/** Starts a broker of this build or of `release`, by default with `sync=`; it is closed after the test. */
export async function storedBroker({
  data = temporaryDirectory(),
  loglet = 'file,sync=60000ms',
  release,
  settings,
}: {
  data?: string
  loglet?: string
  release?: Release | undefined
  settings?: Parameters<typeof startBroker>[0]
} = {}): Promise<StoredBroker> {
  const entry = release && pathToFileURL(join(release.cli, '../../../dist/broker/index.js')).href
  const start =
    entry === undefined
      ? startBroker
      : ((await import(entry)) as { startBroker: typeof startBroker }).startBroker
  const broker = await start({ port: 0, data, loglet, ...settings })
  onTestFinished(() => broker.close())
  return Object.assign(broker, { data })
}

/**
 * Stops the broker and returns a directory in the state that a power failure leaves: the log ends with unsynced writes,
 * and the machine has rebooted.
 */
export async function cutPower(broker: StoredBroker): Promise<string> {
  const copy = temporaryDirectory()
  copyAfterPowerCut(broker.data, copy)
  await broker.close()
  return copy
}

/** Flips a bit in the first occurrence of `text` in the log. */
export function corrupt(data: string, text: string): void {
  const entries = readdirSync(join(data, 'loglets'), { recursive: true, withFileTypes: true })
  for (const entry of entries.filter(each => each.isFile())) {
    const path = join(entry.parentPath, entry.name)
    const bytes = readFileSync(path)
    const at = bytes.indexOf(text, 0, 'latin1')
    if (at < 0) continue
    bytes[at] = (bytes[at] as number) ^ 1
    return writeFileSync(path, bytes)
  }
  throw new Error('the text is not in the log')
}

/** Copies the data directory of a running broker as {@link cutPower} describes. */
export function copyAfterPowerCut(data: string, copy: string): void {
  // The state is rebuilt from the log.
  const filter = (path: string): boolean => !/^(LOCK|state$)/.test(basename(path))
  cpSync(data, copy, { recursive: true, filter })
  for (const file of readdirSync(copy, { recursive: true, encoding: 'utf8' }))
    if (basename(file) === 'boot') writeFileSync(join(copy, file), 'an earlier boot\n')
}
