// A release that writes a fixture runs at a fixed date, long before a test opens the files.

import { existsSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'

export const writtenAt = Date.UTC(2026, 0, 1)

/** Environment variables that set the clock of a Node process to `time`. */
export function clockAt(time: number): Readonly<Record<string, string>> {
  const shift = `const now=Date.now;Date.now=()=>now()-${Date.now() - time}`
  return { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(shift)}` }
}

export const pastClock = clockAt(writtenAt)

/** Broker settings that accept the time since then as downtime. */
export const afterDowntime = { clockJumpMaxMs: Date.now() - writtenAt + 86_400_000 }

/** `tar` options that omit lock files and local user names. */
export const tarOptions = [
  '--sort=name',
  '--owner=0',
  '--group=0',
  '--numeric-owner',
  '--exclude=LOCK*',
]

/** Removes what identifies this machine from a data directory, which will be opened on others. */
export async function forgetMachine(data: string): Promise<void> {
  const other = 'of another machine'
  for (const [name, fields] of [
    ['clock.json', { boot: other }],
    ['origin.json', { path: '/data', volume: other, machine: other }],
  ] as const) {
    const file = join(data, name)
    if (!existsSync(file)) continue
    const known = JSON.parse(await readFile(file, 'utf8')) as object
    await writeFile(file, JSON.stringify({ ...known, ...fields }))
  }
}
